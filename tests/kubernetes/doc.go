// Package kubernetes runs the Helm chart in Kubernetes, under a client that checks its writes.
//
// etcd, the API server, the controllers, the scheduler, kubectl and Helm are the real programs. The tests play all
// that runs on a machine: the kubelet, the provider of volumes, the DNS and the proxy of services. So no container
// runtime, image, limit of memory, network plugin or liveness probe is involved.
//
// The tests need root, so they have the build tag "kubernetes"; `make test-kubernetes` runs them. Everything listens
// in the network of package lab, and ends with the test.
package kubernetes
