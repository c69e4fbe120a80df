//go:build packages && linux

package packages

import (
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

func readManifest(t *testing.T, name string) manifest {
	m := manifest{}
	for document := range strings.SplitSeq(read(t, "../../deploy/"+name), "\n---\n") {
		var o object
		check(t, yaml.Unmarshal([]byte(document), &o.value))
		m[o.text("kind")+"/"+o.text("metadata.name")] = o
	}
	return m
}

// config returns the configuration of the nodes.
func (m manifest) config(t *testing.T) *config.Config {
	files := m["ConfigMap/kvstore"].at("data").value.(map[string]any)
	settings, err := config.FromTOML("kvstore.toml", files["kvstore.toml"].(string))
	check(t, err)
	c, err := config.Load(settings)
	check(t, err)
	return c
}

// pod returns the container of the pod with a number.
func (m manifest) pod(t *testing.T, im *image, number int) *container {
	set := m["StatefulSet/kvstore"]
	pod := set.at("spec.template.spec")
	name := fmt.Sprint(set.text("metadata.name"), "-", number)
	c := &container{image: im, hostname: name, dnsName: name + "." + set.text("spec.serviceName"), mounts: map[string]string{}}

	volumes := map[string]string{}
	for _, v := range pod.list("volumes") {
		dir := t.TempDir()
		for file, text := range m["ConfigMap/"+v.text("configMap.name")].at("data").value.(map[string]any) {
			write(t, dir+"/"+file, text.(string))
		}
		volumes[v.text("name")] = dir
	}
	for _, claim := range set.list("spec.volumeClaimTemplates") {
		dir := t.TempDir() // like a new file system, which belongs to root
		run(t, "install", "-d", "-m", "2775", "-g", pod.text("securityContext.fsGroup"), dir)
		check(t, os.Mkdir(dir+"/lost+found", 0o700))
		volumes[claim.text("metadata.name")] = dir
	}
	spec := pod.list("containers")[0]
	for _, mount := range spec.list("volumeMounts") {
		c.mounts[mount.text("mountPath")] = volumes[mount.text("name")]
	}
	fields, secrets := map[string]string{"status.podIP": ownAddress}, map[string]string{"password": password, "secret": secret}
	for _, v := range spec.list("env") {
		value := fields[v.text("valueFrom.fieldRef.fieldPath")] + secrets[v.text("valueFrom.secretKeyRef.key")]
		if value == "" {
			t.Fatalf("the test does not know the value of %v", v)
		}
		c.env = append(c.env, v.text("name")+"="+value)
	}
	return c
}

// testKubernetes runs the pods of deploy/kubernetes.yaml, which share one configuration file.
func testKubernetes(t *testing.T, network *lab.Net) {
	m, im := readManifest(t, "kubernetes.yaml"), unpack(t)
	set, budget := m["StatefulSet/kvstore"].at("spec"), m["PodDisruptionBudget/kvstore"].at("spec")
	headless, labels := m["Service/"+set.text("serviceName")].at("spec"), set.text("template.metadata.labels")
	spec := set.list("template.spec.containers")[0]
	grace := time.Duration(set.number("template.spec.terminationGracePeriodSeconds")) * time.Second
	scaler, removeAfter := readManifest(t, "kubernetes-autoscaler.yaml")["HorizontalPodAutoscaler/kvstore"].at("spec"), m.config(t).Cluster.RemoveAfter
	step := time.Duration(scaler.list("behavior.scaleDown.policies")[0].number("periodSeconds")) * time.Second
	for what, holds := range map[string]bool{
		"the autoscaler has a target":          m[scaler.text("scaleTargetRef.kind")+"/"+scaler.text("scaleTargetRef.name")].value != nil,
		"the autoscaler keeps all replicas":    scaler.number("minReplicas") >= m.config(t).Replication.N,
		"the autoscaler waits for a removal":   removeAfter > 0 && step > grace+removeAfter,
		"pods use the image that was built":    spec.text("image") == im.name,
		"pods start in parallel":               set.text("podManagementPolicy") == "Parallel",
		"pods have names":                      headless.text("clusterIP") == "None" && headless.text("selector") == labels,
		"pods are found before they are ready": headless.text("publishNotReadyAddresses") == "true",
		"clients reach the pods":               m["Service/kvstore"].text("spec.selector") == labels,
		"one pod is evicted at a time":         budget.number("maxUnavailable") == 1 && budget.text("selector.matchLabels") == labels,
		"pods have the time to stop in order":  grace > m.config(t).Server.StopDelay+m.config(t).Server.DrainTimeout,
		"pods serve until the probe fails":     m.config(t).Server.StopDelay > 3*time.Duration(spec.number("readinessProbe.periodSeconds"))*time.Second,
		"pods have a memory limit":             spec.text("resources.limits.memory") == spec.text("resources.requests.memory"),
	} {
		if !holds {
			t.Errorf("not true: %s", what)
		}
	}
	var pods []*container
	for i := range set.number("replicas") {
		pods = append(pods, m.pod(t, im, i))
	}
	kubelet := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // without a proxy
	useCluster(t, network, pods, func(c *container) bool {
		for _, probe := range []string{"startupProbe", "livenessProbe", "readinessProbe"} {
			get := spec.at(probe + ".httpGet")
			response, err := kubelet.Get("http://" + c.server.Host.IP + ":" + get.text("port") + get.text("path"))
			if err != nil {
				return false
			}
			if response.Body.Close(); response.StatusCode != http.StatusOK {
				return false
			}
		}
		return true
	})
}
