// Test data of other projects, which tools/provide.sh fetches. No code here imports these modules, so
// `go mod tidy` would remove them; `go get MODULE@VERSION` changes a version.
module zen-fabric/tools/data

go 1.24.0

require (
	// The conformance tests of CEL's specification.
	cel.dev/expr v0.25.3
	// Recorded payloads of eight senders of webhooks.
	github.com/go-playground/webhooks/v6 v6.4.0
)
