// Package packages installs what `make package` and `go install` build, and uses it with redis-cli.
//
// The tests need root, so they have the build tag "packages"; `make test-packages` runs them. They
// change nothing on the machine. Each server has a host of package lab, and each installation has a
// root directory of its own.
//
// dpkg installs the Debian package, and umoci unpacks the image. No systemd, Docker or Kubernetes
// runs: the tests read the unit and the files of deploy/, and start processes with their settings.
// With -helm, which `make test-helm` passes, the real Helm renders the chart for the same treatment.
// Package kubernetes runs it under the real controllers.
package packages
