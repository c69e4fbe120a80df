// Package cluster has no code. Package node starts a node, and README.md says what each folder is.
package cluster
