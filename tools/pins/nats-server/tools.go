//go:build tools

// Package tools holds the requirement of the NATS server of the tests; nothing in it is compiled.
package tools

import _ "github.com/nats-io/nats-server/v2"
