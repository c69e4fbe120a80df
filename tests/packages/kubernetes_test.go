//go:build packages && linux

package packages

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"kvstore/config"
	"kvstore/tests/lab"
	"kvstore/tests/process"
)

// object is a part of a manifest.
type object struct{ value any }

// at returns the part at a path of keys with dots between them. Its value is nil if there is none.
func (o object) at(path string) object {
	for key := range strings.SplitSeq(path, ".") {
		fields, _ := o.value.(map[string]any)
		o.value = fields[key]
	}
	return o
}

func (o object) text(path string) string { return fmt.Sprint(o.at(path).value) }

func (o object) number(path string) int {
	n, _ := strconv.Atoi(o.text(path))
	return n
}

func (o object) list(path string) (items []object) {
	values, _ := o.at(path).value.([]any)
	for _, v := range values {
		items = append(items, object{v})
	}
	return items
}

// manifest holds the objects of a file by "kind/name".
type manifest map[string]object

func parseManifest(t *testing.T, text string) manifest {
	m := manifest{}
	for document := range strings.SplitSeq(text, "\n---\n") {
		var o object
		check(t, yaml.Unmarshal([]byte(document), &o.value))
		m[o.text("kind")+"/"+o.text("metadata.name")] = o
	}
	return m
}

// release plays Kubernetes for the objects of one cluster.
type release struct {
	manifest
	t            *testing.T
	name         string
	image        *image
	claims       map[string]string // the directories of the volumes
	authority    *process.Authority
	certificates map[string]any // the files of tls.secret
}

func newRelease(t *testing.T, name string, m manifest) *release {
	r := &release{manifest: m, t: t, name: name, image: unpack(t), claims: map[string]string{}, authority: process.NewAuthority(t)}
	cert, key := r.authority.Issue("*." + name + "-nodes.default.svc")
	r.certificates = map[string]any{"tls.crt": read(t, cert), "tls.key": read(t, key), "ca.crt": read(t, r.authority.File)}
	return r
}

func (r *release) set() object { return r.manifest["StatefulSet/"+r.name].at("spec") }

// config returns the configuration of the nodes.
func (r *release) config() *config.Config {
	files := r.manifest["ConfigMap/"+r.name].at("data").value.(map[string]any)
	settings, err := config.FromTOML("kvstore.toml", files["kvstore.toml"].(string))
	check(r.t, err)
	c, err := config.Load(settings)
	check(r.t, err)
	return c
}

// claim returns the directory of a volume. A new one is like a new file system, which belongs to root.
func (r *release) claim(name string, pod object) string {
	if r.claims[name] == "" {
		r.claims[name] = r.t.TempDir()
		run(r.t, "install", "-d", "-m", "2775", "-g", pod.text("securityContext.fsGroup"), r.claims[name])
		check(r.t, os.Mkdir(r.claims[name]+"/lost+found", 0o700))
	}
	return r.claims[name]
}

// volume returns the directory of a volume of a pod.
func (r *release) volume(v, pod object) string {
	if v.at("persistentVolumeClaim").value != nil {
		return r.claim(v.text("persistentVolumeClaim.claimName"), pod)
	}
	dir := r.t.TempDir()
	files, _ := r.manifest["ConfigMap/"+v.text("configMap.name")].at("data").value.(map[string]any)
	if v.at("secret").value != nil {
		files = r.certificates
	}
	for file, text := range files {
		write(r.t, dir+"/"+file, text.(string))
	}
	return dir
}

// container returns a container of a pod. The pod with the number n runs on the machine n, in one of three zones.
func (r *release) container(name string, pod, spec object) *container {
	c, volumes := &container{image: r.image, hostname: name, mounts: map[string]string{}}, map[string]string{}
	for _, v := range pod.list("volumes") {
		volumes[v.text("name")] = r.volume(v, pod)
	}
	for _, mount := range spec.list("volumeMounts") {
		dir := volumes[mount.text("name")]
		if dir == "" { // from volumeClaimTemplates
			dir = r.claim(mount.text("name")+"-"+name, pod)
		}
		c.mounts[mount.text("mountPath")] = dir
	}
	for _, arg := range spec.list("args") {
		c.args = append(c.args, fmt.Sprint(arg.value))
	}
	number, _ := strconv.Atoi(name[strings.LastIndex(name, "-")+1:])
	fields := map[string]string{"status.podIP": ownAddress, "metadata.name": name, "spec.nodeName": fmt.Sprint("machine", number),
		"metadata.labels['topology.kubernetes.io/zone']": fmt.Sprint(number % 3)}
	secrets, earlier := map[string]string{"password": password, "secret": secret}, []string{}
	for _, v := range spec.list("env") {
		value, _ := v.at("value").value.(string)
		value = strings.NewReplacer(earlier...).Replace(value) + fields[v.text("valueFrom.fieldRef.fieldPath")] + secrets[v.text("valueFrom.secretKeyRef.key")]
		if value == "" {
			r.t.Fatalf("the test does not know the value of %v", v)
		}
		c.env, earlier = append(c.env, v.text("name")+"="+value), append(earlier, "$("+v.text("name")+")", value)
	}
	return c
}

// pods returns the containers of the StatefulSet. The service for clients leads to the first.
func (r *release) pods() (pods []*container) {
	pod := r.set().at("template.spec")
	for i := range r.set().number("replicas") {
		c := r.container(fmt.Sprint(r.name, "-", i), pod, pod.list("containers")[0])
		short := c.hostname + "." + r.set().text("serviceName")
		if c.dnsName = short + " " + short + ".default.svc"; r.config().Server.TLSCert != "" {
			c.tls = []string{"--tls", "--cacert", r.authority.File}
		}
		pods = append(pods, c)
	}
	pods[0].dnsName += " " + r.name
	return pods
}

// kubelet uses no proxy, and checks no certificate.
var kubelet = http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// passesProbes reports whether the kubelet would take a pod for ready.
func (r *release) passesProbes(c *container) bool {
	for _, probe := range []string{"startupProbe", "livenessProbe", "readinessProbe"} {
		get := r.set().list("template.spec.containers")[0].at(probe + ".httpGet")
		scheme := "http"
		if get.text("scheme") == "HTTPS" {
			scheme = "https"
		}
		response, err := kubelet.Get(scheme + "://" + c.server.Host.IP + ":" + get.text("port") + get.text("path"))
		if err != nil {
			return false
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			return false
		}
	}
	return true
}

func expectAll(t *testing.T, claims map[string]bool) {
	t.Helper()
	for what, holds := range claims {
		if !holds {
			t.Errorf("not true: %s", what)
		}
	}
}

// grace returns the time that a pod has to stop, after its wait for the others.
func (r *release) grace() time.Duration {
	return time.Duration(r.set().number("template.spec.terminationGracePeriodSeconds"))*time.Second - r.stopWait()
}

func (r *release) stopWait() (wait time.Duration) {
	for _, v := range r.set().list("template.spec.containers")[0].list("env") {
		if v.text("name") == "KVSTORE_SERVER_STOP_WAIT" {
			wait, _ = time.ParseDuration(v.text("value")) // the node checks it
		}
	}
	return wait
}

// use checks that the objects fit each other, and runs the pods.
func (r *release) use(network *lab.Net) []*container {
	set, budget, server := r.set(), r.manifest["PodDisruptionBudget/"+r.name].at("spec"), r.config().Server
	headless, labels := r.manifest["Service/"+set.text("serviceName")].at("spec"), set.text("template.metadata.labels")
	spec := set.list("template.spec.containers")[0]
	expectAll(r.t, map[string]bool{
		"pods use the image that was built":    spec.text("image") == r.image.name,
		"pods start in parallel":               set.text("podManagementPolicy") == "Parallel",
		"pods have names":                      headless.text("clusterIP") == "None" && headless.text("selector") == labels,
		"pods are found before they are ready": headless.text("publishNotReadyAddresses") == "true",
		"clients reach the pods":               r.manifest["Service/"+r.name].text("spec.selector") == labels,
		"one pod is evicted at a time":         budget.number("maxUnavailable") == 1 && budget.text("selector.matchLabels") == labels,
		"pods have the time to stop in order":  r.grace() > server.StopDelay+server.DrainTimeout,
		"pods wait for a quorum":               r.stopWait() >= time.Hour,
		"hung pods do not wait":                time.Duration(spec.number("livenessProbe.terminationGracePeriodSeconds"))*time.Second == r.grace(),
		"pods serve until the probe fails":     server.StopDelay > 3*time.Duration(spec.number("readinessProbe.periodSeconds"))*time.Second,
		"pods have a memory limit":             spec.text("resources.limits.memory") == spec.text("resources.requests.memory"),
	})
	pods := r.pods()
	useCluster(r.t, network, pods, r.passesProbes)
	return pods
}

// testKubernetes runs the pods of deploy/kubernetes.yaml.
func testKubernetes(t *testing.T, network *lab.Net) {
	r := newRelease(t, "kvstore", parseManifest(t, read(t, "../../deploy/kubernetes.yaml")))
	scaler := parseManifest(t, read(t, "../../deploy/kubernetes-autoscaler.yaml"))["HorizontalPodAutoscaler/kvstore"].at("spec")
	step, c := time.Duration(scaler.list("behavior.scaleDown.policies")[0].number("periodSeconds"))*time.Second, r.config()
	expectAll(t, map[string]bool{
		"there are three pods":               r.set().number("replicas") == 3,
		"the mode is that of its users":      c.Replication.Mode == config.Default().Replication.Mode,
		"the autoscaler has a target":        r.manifest[scaler.text("scaleTargetRef.kind")+"/"+scaler.text("scaleTargetRef.name")].value != nil,
		"the autoscaler keeps all replicas":  scaler.number("minReplicas") >= c.Replication.N,
		"the autoscaler waits for a removal": c.Cluster.RemoveAfter > 0 && step > r.grace()+c.Cluster.RemoveAfter,
	})
	r.use(network)
}
