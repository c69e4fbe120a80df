// Package s3 backs up real nodes to a real S3 server, SeaweedFS, and restores them from there.
//
// The tests need that program, so they have the build tag "s3". `make test-s3` installs it and runs them with
// little data, and `make test-s3-large` with gigabytes. The server listens on loopback, and reports to nobody.
package s3
