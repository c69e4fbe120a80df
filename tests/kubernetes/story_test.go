//go:build kubernetes && linux

package kubernetes

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"kvstore/tests/lab"
)

func TestRoutineWork(t *testing.T) {
	newRelease(t, false).play(routine(changeTheAutoscaler, rollOutWhileAPodIsDown, undoAFlush))
}

func TestRoutineWorkWithTLS(t *testing.T) { newRelease(t, true).play(routine()) }

// routine returns the steps in the life of a release. The further ones begin and end with three pods.
func routine(further ...func(*release)) []func(*release) {
	return append([]func(*release){upgradeFromTheLastRelease, grow, shrink, drainAMachine, replaceAVolume, restore}, further...)
}

// play installs the last release, and takes steps while the client writes.
func (r *release) play(steps []func(*release)) {
	r.run("helm install shop %s/chart-last --values values.yaml", *programs)
	r.awaitPods(3)
	r.expectProfile()
	r.client.use(func(conn *lab.Conn) (err error) { // enough for a fill that takes minutes at the lowest rate
		for i := 0; i < 500 && err == nil; i++ {
			value := make([]byte, 32<<10)
			_, _ = rand.Read(value) // never fails
			err = expect(conn, "OK", "SET", fmt.Sprint("ballast", i), string(value))
		}
		return err
	})
	r.client.start()
	for _, step := range steps {
		step(r)
	}
	r.client.stop()
	r.client.verify()
	r.expectProfile()
	note(r.t, "%d requests of the client have succeeded, and %d keys are verified", r.client.requests, r.client.written)
}

// expectProfile checks that the pods have the profile redis, as those of any new release do.
func (r *release) expectProfile() {
	r.client.use(func(conn *lab.Conn) error {
		reply, err := conn.Do(lab.Patience, "CONFIG", "GET", "cluster.profile")
		if err == nil && (len(reply.Items) != 2 || reply.Items[1].Text != "redis") {
			err = fmt.Errorf("the profile is %s", reply)
		}
		return err
	})
}

func upgradeFromTheLastRelease(r *release) {
	r.run(upgrade + "backup.user=archivist,backup.secret=archivist,podLabels.team=shop,priorityClassName=system-cluster-critical")
	r.awaitPods(3)
	await(r.t, func() error {
		_, err := r.kvstore("shop-0", "cluster", "finalize", "--yes")
		return err
	})
	if got := r.run("kubectl get pod --selector team=shop --output jsonpath='{.items[0].spec.priorityClassName}'"); got != "system-cluster-critical" {
		r.t.Errorf("the pods have the priority class %q", got)
	}
}

func grow(r *release) {
	r.run(upgrade + "replicas=5")
	r.awaitPods(5)
}

// shrink does not wait between its two changes. The second pod has to.
func shrink(r *release) {
	r.run(upgrade + "autoscaler.enabled=true")
	if replicas := r.set().Spec.Replicas; replicas != 5 {
		r.t.Fatalf("the autoscaler begins with %d pods", replicas)
	}
	r.refuses(upgrade+"autoscaler.maxReplicas=3", "would stop 2 of 5 pods")
	r.refuses(upgrade+"autoscaler.enabled=false,replicas=3", "would stop 2 of 5 pods")
	r.refuses(upgrade+"autoscaler.enabled=false,replicas=4,config.log.level=debug", "while the other changes restart another")
	r.run(upgrade + "autoscaler.enabled=false,replicas=4")
	r.run(upgrade + "replicas=3")
	r.awaitStatus("shop-0", "shop-. waits to stop, because .*")
	r.awaitPods(3)
}

func drainAMachine(r *release) {
	r.run("%s", r.drain("shop-0", patience.String()))
	r.awaitPods(3)
}

// replaceAVolume slows the fill down, and meanwhile tries to stop another pod in two ways.
func replaceAVolume(r *release) {
	r.slow.Store("shop-1", true)
	r.follow("Replacing a volume")
	r.awaitStatus("shop-0", "shop-1 is being filled")
	r.refusesDrain("shop-2")
	r.run("kubectl delete pod shop-2 --wait=false")
	r.awaitStatus("shop-0", "shop-2 waits to stop, because .*shop-1 lacks data or votes")
	await(r.t, r.inService("shop-1"))
	r.slow.Delete("shop-1")
	conn, err := r.client.dial(r.pod("shop-1").host.IP)
	check(r.t, err)
	defer conn.Close()
	check(r.t, expect(conn, "OK", "CONFIG", "SET", "transfer.rate", "256MiB"))
	r.awaitPods(3)
}

// inService returns an obstacle that lasts until the service leads to a pod.
func (r *release) inService(name string) func() error {
	return func() error {
		if !slices.Contains(r.behind("shop"), r.pod(name).host.IP) {
			return errors.New(name + " is not in the service")
		}
		return nil
	}
}

// backUp runs the job of the chart.
func (r *release) backUp() {
	r.run("kubectl create job now --from=cronjob/shop-backup; kubectl wait job/now --for=condition=Complete --timeout=%v", patience)
}

// restore backs up beside the client. The restored data must be whole up to a write from that time.
func restore(r *release) {
	counter := func() (n int) {
		r.client.use(func(conn *lab.Conn) error {
			reply, err := conn.Do(lab.Patience, "GET", "writes")
			if err == nil {
				n, err = strconv.Atoi(reply.Text)
			}
			return err
		})
		return n
	}
	least := counter()
	r.backUp()
	r.client.stop()
	r.client.verify()
	r.client.use(func(conn *lab.Conn) error { return expect(conn, "OK", "SET", "1", "a mistake") })
	r.refuses(upgrade+"restore.word=tuesday", "would stop all pods")
	r.follow("Restore", "replicas=5", "replicas=3")
	r.awaitPods(3)
	if r.client.written = counter(); r.client.written < least {
		r.t.Fatalf("the restore has %d writes, and the backup began after %d", r.client.written, least)
	}
	r.client.written = least
	r.client.use(func(conn *lab.Conn) error { return expect(conn, "OK", "SET", "writes", strconv.Itoa(least)) })
	r.client.verify()
	r.client.start()
}

// changeTheAutoscaler upgrades the release after a change of its size, as the autoscaler makes it.
func changeTheAutoscaler(r *release) {
	r.run(upgrade + "autoscaler.enabled=true")
	r.run("kubectl scale statefulset/shop --replicas=4")
	r.run(upgrade + "autoscaler.maxReplicas=6")
	r.awaitPods(4)
	r.refuses(upgrade+"tls.secret=certificates", "cannot connect")
	r.run(upgrade + "autoscaler.enabled=false,replicas=3 --force-conflicts")
	r.awaitPods(3)
}

// rollOutWhileAPodIsDown shows that the StatefulSet deletes its last pod whatever the others do.
func rollOutWhileAPodIsDown(r *release) {
	r.stuck.Store("shop-0", true)
	r.run("kubectl delete pod shop-0")
	r.refusesDrain("shop-1")
	r.run(upgrade + "config.server.maxclients=5000")
	r.awaitStatus("shop-1", "shop-2 waits to stop, because .*shop-0 is down")
	time.Sleep(20 * time.Second) // more than server.stop_delay
	r.stuck.Delete("shop-0")
	r.awaitPods(3)
}

func undoAFlush(r *release) {
	r.client.stop()
	r.client.use(func(conn *lab.Conn) error { return expect(conn, "OK", "FLUSHALL") })
	var checkpoint string
	for i := range 3 {
		checkpoint = r.awaitStatus(fmt.Sprint("shop-", i), `/data/flushed-\S+`)
	}
	r.follow("Undo a flush", "/data/flushed-20300131T140300.000Z", checkpoint)
	r.awaitPods(3)
	r.client.verify()
	r.client.start()
	_, err := r.kvstore("shop-0", "backup", "drop-flushed")
	check(r.t, err)
}

func TestABackupOfOnePodRestoresOneCluster(t *testing.T) {
	r := newRelease(t, false)
	r.run("helm install shop CHART --values values.yaml --set replicas=1")
	r.awaitPods(1)
	r.client.use(func(conn *lab.Conn) error { return expect(conn, "OK", "SET", "greeting", "hello") })
	r.backUp()
	r.follow("Restore", "replicas=5", "replicas=3")
	r.awaitPods(3)
	for i, ip := range r.behind("shop") {
		conn, err := r.client.dial(ip)
		check(t, err)
		check(t, errors.Join(expect(conn, "hello", "GET", "greeting"), expect(conn, strconv.Itoa(i+1), "INCR", "visits")))
		conn.Close()
	}
}
