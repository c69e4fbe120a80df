//go:build kubernetes && linux

package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// machineCount gives each of three zones a second machine.
const machineCount = 6

// machines plays all that runs on the machines of a Kubernetes cluster.
type machines struct {
	*control
	images    map[string]string // the program, by the name of the image
	endpoints atomic.Pointer[map[string][]string]
	// stuck has the names of pods whose containers do not start, as on a machine that cannot mount their volume.
	stuck sync.Map
	// slow has the names of pods that start with the lowest transfer.rate, which stands for much data.
	slow sync.Map

	mu   sync.Mutex
	pods map[string]*pod // guarded by mu; the latest of each name
}

// startMachines registers the machines, and serves their pods until the test ends.
func startMachines(c *control, images map[string]string) *machines {
	m := &machines{control: c, images: images, pods: map[string]*pod{}}
	m.endpoints.Store(new(map[string][]string))
	room := object{"cpu": "4", "memory": "16Gi", "pods": "50"}
	for i := range machineCount {
		name := fmt.Sprint("machine", i)
		check(c.t, c.call(http.MethodPost, "/api/v1/nodes", object{
			"metadata": object{"name": name, "labels": object{"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": fmt.Sprint("zone", i%3)}},
			"status": object{"capacity": room, "allocatable": room,
				"conditions": []object{{"type": "Ready", "status": "True", "lastHeartbeatTime": time.Now()}}},
		}, nil))
	}
	var running sync.WaitGroup
	ctx := c.t.Context()
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pollEvery) {
			if err := cmp.Or(m.followPods(ctx, &running), m.provideVolumes(), m.followServices()); err != nil {
				c.t.Error(err)
				return
			}
		}
	})
	c.t.Cleanup(running.Wait)
	return m
}

// followPods starts the pods that the scheduler has placed, and passes deletions on.
func (m *machines) followPods(ctx context.Context, running *sync.WaitGroup) error {
	listed, err := list[podObject](m.control, core+"/pods")
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range listed {
		p := m.pods[o.Metadata.Name]
		if o.Spec.NodeName == "" {
			continue
		}
		if p == nil || p.Metadata.UID != o.Metadata.UID {
			p = &pod{podObject: o, machines: m}
			p.deleted, p.delete = context.WithCancel(ctx)
			m.pods[o.Metadata.Name] = p
			running.Go(func() { p.live(ctx) })
		}
		if grace := o.Metadata.DeletionGracePeriodSeconds; grace != nil {
			p.grace.Store(int64(*grace))
			p.delete()
		}
	}
	return err
}

// pod returns the latest pod with a name, or nil.
func (m *machines) pod(name string) *pod {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pods[name]
}

type claimObject struct {
	Metadata metadata
	Spec     struct {
		VolumeName string
		Resources  struct{ Requests object }
	}
}

// provideVolumes creates a volume for each claim that has none. The controller binds them.
func (m *machines) provideVolumes() error {
	claims, err := list[claimObject](m.control, core+"/persistentvolumeclaims")
	for _, c := range claims {
		path := "/api/v1/persistentvolumes"
		if c.Spec.VolumeName != "" || m.call(http.MethodGet, path+"/"+c.Metadata.UID, nil, nil) == nil {
			continue
		}
		err = cmp.Or(err, m.call(http.MethodPost, path, object{"metadata": object{"name": c.Metadata.UID}, "spec": object{
			"accessModes": []string{"ReadWriteOnce"}, "capacity": c.Spec.Resources.Requests, "hostPath": object{"path": m.volumeDir(c)},
			"claimRef": object{"namespace": "default", "name": c.Metadata.Name, "uid": c.Metadata.UID},
		}}, nil))
	}
	return err
}

func (m *machines) volumeDir(c claimObject) string { return m.dir + "/volumes/" + c.Metadata.UID }

type sliceObject struct {
	Metadata  metadata
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}

// followServices publishes the ready endpoints: for clients, and as the file /etc/hosts of all containers.
func (m *machines) followServices() error {
	slices, err := list[sliceObject](m.control, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices")
	if err != nil {
		return err
	}
	endpoints, hosts := map[string][]string{}, []string{"127.0.0.1 localhost"}
	for _, s := range slices {
		service := s.Metadata.Labels["kubernetes.io/service-name"]
		for _, e := range s.Endpoints {
			if name := strings.TrimPrefix(e.Hostname+"."+service, "."); e.Conditions.Ready {
				endpoints[service] = append(endpoints[service], e.Addresses[0])
				hosts = append(hosts, fmt.Sprintf("%s %s %[2]s.default.svc", e.Addresses[0], name))
			}
		}
	}
	m.endpoints.Store(&endpoints)
	return write(m.root()+"/etc/hosts", strings.Join(hosts, "\n")+"\n")
}

// root is the root directory of all containers.
func (m *machines) root() string { return m.dir + "/root" }

// behind returns the addresses to which a service leads.
func (m *machines) behind(service string) []string { return (*m.endpoints.Load())[service] }
