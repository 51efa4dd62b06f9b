//go:build tools

// Package tools holds the requirement of the program that checks .github/workflows/; nothing in it is compiled.
package tools

import _ "github.com/rhysd/actionlint/cmd/actionlint"
