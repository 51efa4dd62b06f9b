//go:build tools

// Package tools holds the requirements of the programs that the tests build;
// nothing in it is compiled.
package tools

import (
	_ "helm.sh/helm/v3/cmd/helm"
	_ "helm.sh/helm/v4/cmd/helm"
)
