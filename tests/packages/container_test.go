//go:build packages && linux

package packages

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

// image is the unpacked container image.
type image struct {
	name, root string
	Config     struct {
		User, WorkingDir     string
		Env, Entrypoint, Cmd []string
		Healthcheck          struct{ Test []string }
	}
}

// unpack unpacks the image with umoci, which verifies its layout and all digests.
func unpack(t *testing.T) *image {
	layout, bundle := t.TempDir(), filepath.Join(t.TempDir(), "bundle")
	run(t, "tar", "-xf", find(t, *dist, "*-image-*.tar"), "-C", layout)
	var manifests []struct {
		Config   string
		RepoTags []string
	}
	check(t, json.Unmarshal([]byte(read(t, layout+"/manifest.json")), &manifests))
	im := &image{name: manifests[0].RepoTags[0], root: bundle + "/rootfs"}
	check(t, json.Unmarshal([]byte(read(t, layout+"/"+manifests[0].Config)), im))
	_, tag, _ := strings.Cut(im.name, ":")
	run(t, "umoci", "unpack", "--image", layout+":"+tag, bundle)
	run(t, "install", "-d", im.root, im.root+"/proc")
	write(t, im.root+"/etc/hosts", "")
	return im
}

// volume returns a new volume. As in Docker, it is a copy of the directory that it hides.
func (im *image) volume(t *testing.T, path string) string {
	dir := filepath.Join(t.TempDir(), "volume")
	run(t, "cp", "-a", im.root+path, dir)
	return dir
}

// container is a process with its own address, host name, mounts and process ids. Its root is the
// image, read-only.
type container struct {
	image    *image
	hostname string
	dnsName  string            // by which the other containers find it; spaces separate several
	args     []string          // instead of the command of the image
	tls      []string          // the flags of redis-cli, if it has TLS
	env      []string          // ownAddress stands for its address
	mounts   map[string]string // directories by their path in the container
	server   *lab.Server
}

const ownAddress = "<address>"

// startAll starts containers at the same time, each at a new address. They replace all earlier ones in the DNS.
func startAll(t *testing.T, network *lab.Net, containers ...*container) {
	hosts := "127.0.0.1 localhost\n"
	for _, c := range containers {
		hosts += c.place(t, network).IP + " " + c.dnsName + "\n"
	}
	write(t, containers[0].image.root+"/etc/hosts", hosts)
	for _, c := range containers {
		c.start(t)
	}
}

// place gives the container a new address.
func (c *container) place(t *testing.T, network *lab.Net) *lab.Host {
	c.server = &lab.Server{Name: c.hostname, Host: addHost(t, network), Namespaces: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	return c.server.Host
}

func (c *container) start(t *testing.T) {
	im, args := c.image, c.args
	script := fmt.Sprintf("hostname %q; mount --bind -o ro %[2]q %[2]q; mount -t proc proc %[2]q/proc; ", c.hostname, im.root)
	for path, dir := range c.mounts {
		check(t, os.MkdirAll(im.root+path, 0o755))
		script += fmt.Sprintf("mount --bind %q %q; ", dir, im.root+path)
	}
	if args == nil {
		args = im.Config.Cmd
	}
	c.server.Command = slices.Concat([]string{"sh", "-ec", script + `exec "$@"`, "sh"}, c.enter(), im.Config.Entrypoint, args)
	start(t, c.server)
}

// succeeds runs a container that has a place to its end.
func (c *container) succeeds(t *testing.T) bool {
	c.start(t)
	<-c.server.Done()
	return c.server.ExitCode() == 0
}

// complete runs a container that must end well.
func (c *container) complete(t *testing.T, network *lab.Net) {
	t.Helper()
	if c.place(t, network); !c.succeeds(t) {
		t.Fatalf("%q has failed", c.args)
	}
}

// client returns the command line of a redis-cli that knows the password.
func (c *container) client(args ...string) []string {
	return redisCLI(c.server.Host, slices.Concat(c.tls, args)...)
}

// enter returns the prefix of a command line that sets the environment, the root and the user.
func (c *container) enter() []string {
	command := append([]string{"env", "-i"}, c.image.Config.Env...)
	for _, variable := range c.env {
		command = append(command, strings.ReplaceAll(variable, ownAddress, c.server.Host.IP))
	}
	user, group, _ := strings.Cut(c.image.Config.User, ":")
	return append(command, "unshare", "--root="+c.image.root, "--wd="+c.image.Config.WorkingDir, "--setuid="+user, "--setgid="+group)
}

// exec returns a command line that runs in the container.
func (c *container) exec(command ...string) []string {
	return beside(c.server, slices.Concat([]string{"--mount", "--uts"}, c.enter(), command)...)
}

// health returns the command line of the health check of the image.
func (c *container) health() []string { return c.exec(c.image.Config.Healthcheck.Test[1:]...) }

// testImage starts a container without settings, and one that waits for another node.
func testImage(t *testing.T, network *lab.Net) {
	im := unpack(t)
	alone := &container{image: im, hostname: "alone", mounts: map[string]string{"/data": im.volume(t, "/data")}}
	waiting := &container{image: im, hostname: "waiting", mounts: map[string]string{"/data": im.volume(t, "/data")}, env: []string{"KVSTORE_CLUSTER_JOIN=localhost:7000"}}
	startAll(t, network, alone, waiting)

	await(t, "requirepass", "redis-cli", "-h", alone.server.Host.IP, "ping")
	await(t, "OK", beside(alone.server, "redis-cli", "set", "greeting", "hello")...)
	if user := run(t, "stat", "-c", "%u", alone.mounts["/data"]+"/node.json"); user == "0" {
		t.Error("the node runs as root")
	}
	await(t, "not ready", waiting.health()...)
	if _, err := try(waiting.health()...); err == nil {
		t.Error("a node without a cluster is healthy")
	}
}

// startCluster starts containers, and waits until they are one cluster. ready reports whether a container passes
// its checks.
func startCluster(t *testing.T, network *lab.Net, containers []*container, ready func(*container) bool) {
	whole := fmt.Sprint(len(containers), " nodes, all alive")
	if len(containers) == 1 {
		whole = "1 node"
	}
	startAll(t, network, containers...)
	for _, c := range containers {
		await(t, whole, c.exec("kvstore", "status")...)
		process.Await(t, func() bool { return ready(c) }, func() string { return c.hostname + " is not ready" })
	}
}

// useCluster starts containers, writes to them, and replaces all of them by containers with new addresses.
func useCluster(t *testing.T, network *lab.Net, containers []*container, ready func(*container) bool) {
	first := containers[0]
	startCluster(t, network, containers, ready)
	await(t, "NOAUTH", slices.Concat([]string{"redis-cli", "-h", first.server.Host.IP}, first.tls, []string{"get", "greeting"})...)
	await(t, "OK", first.client("set", "greeting", "hello")...)
	await(t, "archive: ", first.exec("kvstore", "backup", "--cluster", "-")...)
	check(t, first.server.Stop(t.Context()))
	for _, c := range containers[1:] {
		c.server.Kill()
	}
	startCluster(t, network, containers, ready)
	for _, c := range containers {
		await(t, "hello", c.client("quorum", "call", "all", "-", "get", "greeting")...)
		await(t, "OK", c.client("quorum", "call", "-", "all", "set", "name", c.hostname)...)
	}
}
