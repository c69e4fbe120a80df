//go:build packages && linux

package packages

import (
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

// tryHelm runs a command of Helm on the archive of the chart. It knows no cluster.
func tryHelm(t *testing.T, command []string, values string, flags ...string) (string, error) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	write(t, file, values)
	return try(slices.Concat([]string{"env", "KUBECONFIG=/dev/null", *helm}, command, []string{find(t, *dist, "*-chart.tgz"), "--values", file}, flags)...)
}

// render returns the objects of a release.
func render(t *testing.T, name, values string, flags ...string) manifest {
	t.Helper()
	out, err := tryHelm(t, []string{"template", name}, "existingSecret: logins\n"+values, flags...)
	if err != nil {
		t.Fatal(out)
	}
	return parseManifest(t, out)
}

const allValues = `
autoscaler: {enabled: true}
tls: {secret: certificates}
config:
  node: {weight: 1.5}
  replication: {per_dc: {dc1: 3}, strict_prefixes: ["bull:"]}
  server: {maxclients: 1000000, stop_delay: 20s}
persistence: {storageClass: fast}
podAnnotations: {team: shop}
podLabels: {team: shop}
priorityClassName: high
tolerations: [{key: storage, operator: Exists}]
metrics: {serviceMonitor: true, alerts: true, dashboard: true}
backup: {schedule: "0 3 * * *", repository: "s3://backups/shop", user: archivist, secret: archive}
`

func testChartValues(t *testing.T, network *lab.Net) {
	generated := t.TempDir()
	run(t, "env", "KUBECONFIG=/dev/null", "../../deploy/manifests", *helm, generated)
	for _, name := range []string{"kubernetes.yaml", "kubernetes-autoscaler.yaml", "kubernetes-restore.yaml"} {
		if read(t, filepath.Join(generated, name)) != read(t, "../../deploy/"+name) {
			t.Errorf("deploy/%s differs from the chart: run make manifests", name)
		}
	}
	if out, err := tryHelm(t, []string{"lint", "--strict"}, "existingSecret: logins"+allValues); err != nil {
		t.Error(out)
	}
	for values, want := range map[string]string{
		"":                                 "existingSecret must name",
		"{existingSecret: s, replicas: 2}": "at least 3",
		"{existingSecret: s, replica: 5}":  "replica",
		"{existingSecret: s, podLabels: {app: x}}":          "must not have app",
		"{existingSecret: s, backup: {schedule: '@daily'}}": "needs backup.repository",
	} {
		if out, err := tryHelm(t, []string{"template", "shop"}, values); err == nil || !strings.Contains(out, want) {
			t.Errorf("the values %q: %.200s; want %q", values, out, want)
		}
	}

	checkProfilesOfChart(t)

	all := newRelease(t, "shop", render(t, "shop", allValues))
	pod, c := all.set().at("template.spec"), all.config()
	checker := all.container("shop-0", pod, pod.list("containers")[0])
	checker.args = []string{"config", "check"}
	checker.complete(t, network)
	usual := render(t, "shop", "")["StatefulSet/shop"].at("spec.template")
	job := all.manifest["CronJob/shop-backup"].at("spec.jobTemplate.spec.template")
	login := job.list("spec.initContainers")[0].list("env")
	older := render(t, "shop", "image: registry:5000/kvstore:0.4.0")["StatefulSet/shop"]
	var alerts any
	check(t, yaml.Unmarshal([]byte(read(t, "../../deploy/alerts.yml")), &alerts))
	dashboard := all.manifest["ConfigMap/shop-dashboard"].at("data").value.(map[string]any)["kvstore.json"]
	expectAll(t, map[string]bool{
		"the autoscaler sets the replicas": all.set().at("replicas").value == nil && all.manifest["HorizontalPodAutoscaler/shop"].text("spec.scaleTargetRef.name") == "shop",
		"pods have labels":                 all.set().text("template.metadata.labels") == "map[app:shop team:shop]" && job.text("metadata.labels.team") == "shop",
		"pods have a priority":             pod.text("priorityClassName") == "high" && job.text("spec.priorityClassName") == "high",
		"the job has its user":             login[0].text("value") == "archivist" && login[1].text("valueFrom.secretKeyRef.name") == "archive",
		"the admin port has TLS":           c.Admin.TLSCert != "" && all.manifest["ServiceMonitor/shop"].list("spec.endpoints")[0].text("scheme") == "https",
		"nodes expect the backups":         strings.Contains(pod.text("containers"), "BACKUP_SCHEDULED") && !strings.Contains(usual.text("spec"), "BACKUP_SCHEDULED"),
		"0.4.0 gets no newer setting":      !strings.Contains(older.text("spec"), "STOP_WAIT"),
		"a new release is one Redis":       c.Cluster.Profile == "redis" && c.Server.Scope == "cluster",
		"config is merged":                 c.Server.StopDelay.Seconds() == 20 && c.Cluster.RemoveAfter > 0 && c.Cluster.Name == "shop",
		"config restarts the pods":         usual.text("metadata.annotations.checksum/config") != all.set().text("template.metadata.annotations.checksum/config"),
		"pods have their own machines":     strings.Contains(usual.text("spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"), "kubernetes.io/hostname"),
		"pods are spread over zones":       strings.Contains(usual.text("spec.topologySpreadConstraints"), "topology.kubernetes.io/zone whenUnsatisfiable:DoNotSchedule"),
		"the monitor finds the pods":       all.manifest["ServiceMonitor/shop"].text("spec.selector.matchLabels") == all.manifest["Service/shop-nodes"].text("metadata.labels"),
		"the alerts are unchanged":         reflect.DeepEqual(all.manifest["PrometheusRule/shop"].at("spec").value, alerts),
		"the dashboard is unchanged":       strings.TrimSpace(fmt.Sprint(dashboard)) == strings.TrimSpace(read(t, "../../deploy/grafana.json")),
	})
}

// checkProfilesOfChart checks the profile and the scope that the file of the pods names.
func checkProfilesOfChart(t *testing.T) {
	const dynamo = "config: {cluster: {profile: dynamo}, server: {scope: node}}\n"
	setting := regexp.MustCompile(`(?m)^(profile|scope) = .*`)
	for _, c := range []struct{ values, flag, want string }{
		{"", "", `profile = "redis", scope = "cluster"`}, // also an upgrade by helm template
		{"", "--is-upgrade", ""},                         // of a release that names neither
		{dynamo, "", `profile = "dynamo", scope = "node"`},
		{dynamo, "--is-upgrade", `profile = "dynamo", scope = "node"`},
		{"config: {cluster: {profile: redis-cluster}}", "", `profile = "redis-cluster", scope = "cluster"`},
		{`config: {cluster: {profile: ""}, server: {scope: ""}}`, "", ""},
		{"image: kvstore:0.5.0", "", `profile = "redis"`},
		{"image: kvstore:0.4.0", "", ""},
		{dynamo + "image: kvstore:0.5.0", "", `profile = "dynamo"`},
		{dynamo + "image: kvstore:0.4.0", "", ""},
	} {
		data := render(t, "shop", c.values, strings.Fields(c.flag)...)["ConfigMap/shop"].at("data").value.(map[string]any)
		if got := strings.Join(setting.FindAllString(fmt.Sprint(data["kvstore.toml"]), -1), ", "); got != c.want {
			t.Errorf("the values %q %s name %q, want %q", c.values, c.flag, got, c.want)
		}
	}
}

func testChartOfOnePod(t *testing.T, network *lab.Net) {
	r := newRelease(t, "solo", render(t, "solo", "replicas: 1\nconfig: {cluster: {profile: dynamo}}", "--kube-version=1.34"))
	first := r.use(network)[0]
	await(t, "rack=machine0", first.client("info", "ring")...)
	await(t, "profile dynamo", first.exec("kvstore", "status")...)
	pod := r.set().at("template.spec")
	second := r.container("solo-1", pod, pod.list("containers")[0])
	second.args = []string{"config", "check"}
	if second.place(t, network); second.succeeds(t) {
		t.Error("a pod of kubectl scale would create a second cluster")
	}
}

// testChartWithBackups runs four pods with TLS, the job that backs them up, and the pods that restore them.
func testChartWithBackups(t *testing.T, network *lab.Net) {
	const values = `
replicas: 4
tls: {secret: certificates}
config: {cluster: {partitions: 16}}
backup: {schedule: "@daily", repository: /backups/shop}
volumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
volumeMounts: [{name: backups, mountPath: /backups}]
`
	r := newRelease(t, "shop", render(t, "shop", values, "--kube-version=1.35"))
	pods := r.use(network)
	await(t, "rack=zone-2", pods[0].client("info", "ring")...)
	await(t, "quorum_mode:strict", pods[0].client("info", "quorum")...)
	await(t, "in sync: ", pods[0].exec("kvstore", "status", "--in-sync")...)
	response, err := kubelet.Post("https://"+pods[0].server.Host.IP+":9121/v1/cluster/double", "application/json", strings.NewReader(`{"partitions": 16}`))
	check(t, err)
	if response.Body.Close(); response.StatusCode != http.StatusUnauthorized {
		t.Errorf("a change of the cluster without a login gets %s", response.Status)
	}

	job := r.manifest["CronJob/shop-backup"].at("spec.jobTemplate.spec.template.spec")
	for _, spec := range slices.Concat(job.list("initContainers"), job.list("containers")) {
		c := r.container("shop-backup", job, spec)
		c.place(t, network)
		// A job repeats a backup that meets a change of the ring, as the new addresses of the pods cause one.
		process.Await(t, func() bool { return c.succeeds(t) }, func() string { return "the job fails" })
	}
	await(t, "OK", pods[0].client("set", "greeting", "a mistake")...)
	for _, c := range pods {
		c.server.Kill()
		delete(r.claims, "data-"+c.hostname)
	}

	restoring := render(t, "shop", values+"restore: {word: tuesday, backup: 1}")
	if restoring["StatefulSet/shop"].text("spec.replicas") != "0" || restoring["CronJob/shop-backup"].value != nil {
		t.Error("nodes or backups run during a restore")
	}
	for _, c := range pods {
		pod := restoring["Pod/restore-"+c.hostname].at("spec")
		r.container("restore-"+c.hostname, pod, pod.list("containers")[0]).complete(t, network)
	}
	pods = r.pods()
	startCluster(t, network, pods, r.passesProbes)
	await(t, "hello", pods[3].client("get", "greeting")...)
}
