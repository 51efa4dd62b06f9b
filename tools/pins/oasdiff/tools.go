//go:build tools

// Package tools holds the requirement of the program that looks for breaking changes in contracts/;
// nothing in it is compiled.
package tools

import _ "github.com/oasdiff/oasdiff"
