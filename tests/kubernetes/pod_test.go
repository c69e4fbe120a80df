//go:build kubernetes && linux

package kubernetes

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"kvstore/tests/lab"
)

// restartAfter is the kubelet's first delay between the runs of a container.
const restartAfter = 10 * time.Second

type podObject struct {
	Metadata metadata
	Spec     struct {
		NodeName, RestartPolicy    string
		InitContainers, Containers []containerObject
		Volumes                    []volumeObject
		SecurityContext            struct{ FSGroup int }
	}
}

type probeObject struct {
	HTTPGet struct {
		Scheme, Path string
		Port         int
	}
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

// pod is a pod on a machine. One goroutine runs live.
type pod struct {
	podObject
	machines *machines
	deleted  context.Context // ends with the deletion, and with the test
	delete   func()
	grace    atomic.Int64 // seconds from the deletion to the kill
	current  atomic.Pointer[container]

	host   *lab.Host
	status string // as last reported
}

// live runs the containers until the pod is deleted, and then lets the API server forget it.
func (p *pod) live(test context.Context) {
	m := p.machines
	var err error
	if p.host, err = m.network.Add(); err != nil {
		m.t.Error(err)
		return
	}
	if p.Spec.RestartPolicy == "Never" {
		phase := "Succeeded"
		if slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c containerObject) bool { return !p.run(test, c) }) {
			phase = "Failed"
		}
		p.report(phase, false)
		<-p.deleted.Done()
	}
	for p.deleted.Err() == nil {
		pause := pollEvery
		if _, isStuck := m.stuck.Load(p.Metadata.Name); !isStuck {
			p.run(test, p.Spec.Containers[0])
			pause = restartAfter
		}
		select {
		case <-p.deleted.Done():
		case <-time.After(pause):
		}
	}
	if test.Err() == nil {
		// The pod may be gone already.
		_ = m.call(http.MethodDelete, core+"/pods/"+p.Metadata.Name, object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.Metadata.UID}}, nil)
	}
}

// run runs a container to its end, and reports whether it has succeeded. No container of the tests may fail.
func (p *pod) run(test context.Context, spec containerObject) bool {
	t := p.machines.t
	c, err := p.startContainer(spec)
	if err != nil {
		t.Errorf("%s: %v", p.Metadata.Name, err)
		return false
	}
	p.current.Store(c)
	defer p.report("Running", false)
	p.report("Running", false)
	var probes, kill <-chan time.Time
	probe, failures, deleted := spec.ReadinessProbe, 0, p.deleted.Done()
	if probe != nil {
		probes = time.Tick(time.Duration(probe.PeriodSeconds) * time.Second)
	}
	for {
		select {
		case <-probes:
			if failures++; strings.HasPrefix(p.get(probe.HTTPGet.Scheme, probe.HTTPGet.Port, probe.HTTPGet.Path, probe.TimeoutSeconds), "200 ") {
				failures = 0
				p.report("Running", true)
			} else if failures >= probe.FailureThreshold {
				p.report("Running", false)
			}
		case <-deleted:
			deleted, kill = nil, time.After(time.Duration(p.grace.Load())*time.Second)
			note(t, "%s gets SIGTERM", p.Metadata.Name)
			_ = c.Signal(syscall.SIGTERM) // it may have ended
		case <-kill:
			c.Kill()
		case <-test.Done():
			if c.Kill(); t.Failed() {
				t.Logf("the log of %s:\n%s", p.Metadata.Name, tail(c.Log()))
			}
			return false
		case <-c.Done():
			if note(t, "%s ends", p.Metadata.Name); c.Err() != nil && test.Err() == nil {
				t.Errorf("%s: %v\n%s", p.Metadata.Name, c.Err(), tail(c.Log()))
			}
			return c.Err() == nil
		}
	}
}

// get returns the status and the body of a response, or the error.
func (p *pod) get(scheme string, port int, path string, seconds int) string {
	trustAll := &tls.Config{InsecureSkipVerify: true} // as the kubelet does
	web := http.Client{Timeout: time.Duration(seconds) * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: trustAll}}
	response, err := web.Get(fmt.Sprintf("%s://%s:%d%s", strings.ToLower(scheme), p.host.IP, port, path))
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // the status decides
	return fmt.Sprint(response.StatusCode, " ", string(body))
}

// report tells the API server of a new status.
func (p *pod) report(phase string, isReady bool) {
	m, ready := p.machines, map[bool]string{true: "True", false: "False"}[isReady]
	if p.status == phase+ready || m.t.Context().Err() != nil {
		return
	}
	p.status = phase + ready
	note(m.t, "%s on %s: %s, ready: %s", p.Metadata.Name, p.Spec.NodeName, phase, ready)
	err := m.call(http.MethodPatch, core+"/pods/"+p.Metadata.Name+"/status", object{"metadata": object{"uid": p.Metadata.UID}, "status": object{
		"phase": phase, "podIP": p.host.IP, "podIPs": []object{{"ip": p.host.IP}},
		"conditions": []object{{"type": "Ready", "status": ready, "lastTransitionTime": time.Now()}},
	}}, nil)
	if err != nil && p.deleted.Err() == nil {
		m.t.Error(err)
	}
}
