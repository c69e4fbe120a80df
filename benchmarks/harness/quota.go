//go:build linux

package harness

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"kvstore/tests/lab"
)

const (
	// defaultPeriod is the kernel's default period of a quota, which Kubernetes uses too.
	defaultPeriod = 100 * time.Millisecond
	// LeastQuota is the kernel's minimum for that period, in cores.
	LeastQuota = 0.01
)

// Quotas makes control groups that limit processor time.
type Quotas struct {
	Period time.Duration // after which a group gets new time; 0 for the kernel's default
	dirs   []string
}

// CheckQuotas returns an error if the program cannot set quotas, so that it fails before a long build.
func CheckQuotas() error {
	var q Quotas
	_, err := q.create(groupsRoot, "check", 1)
	return errors.Join(err, q.Remove())
}

const groupsRoot = "/sys/fs/cgroup"

// create makes a group whose processes may use so many cores together.
func (q *Quotas) create(root, name string, cores float64) (dir string, err error) {
	_, err = os.Stat(filepath.Join(root, "cpu", "cpu.cfs_quota_us"))
	isVersion1 := err == nil
	if isVersion1 {
		root = filepath.Join(root, "cpu")
	}
	dir = filepath.Join(root, fmt.Sprintf("kvstore-quota-%d-%s", os.Getpid(), name))
	if err = os.Mkdir(dir, 0o755); err == nil {
		q.dirs = append(q.dirs, dir)
		err = q.limit(dir, cores, isVersion1)
	}
	if err != nil {
		return "", fmt.Errorf("a quota of processor time needs root, and control groups with the controller cpu: %w", err)
	}
	return dir, nil
}

// limit sets the quota of a group.
func (q *Quotas) limit(dir string, cores float64, isVersion1 bool) error {
	period := cmp.Or(q.Period, defaultPeriod).Microseconds()
	quota := int64(cores * float64(period))
	if isVersion1 {
		return errors.Join(setInGroup(dir, "cpu.cfs_period_us", period), setInGroup(dir, "cpu.cfs_quota_us", quota))
	}
	return setInGroup(dir, "cpu.max", quota, period)
}

// Add moves running servers into a new group, in which they share so many cores.
func (q *Quotas) Add(cores float64, servers ...*lab.Server) error {
	dir, err := q.create(groupsRoot, fmt.Sprint(servers[0].Pid()), cores)
	if err != nil {
		return err
	}
	for _, s := range servers {
		err = errors.Join(err, setInGroup(dir, "cgroup.procs", s.Pid()))
	}
	return err
}

// Remove removes the groups. Their servers must have ended.
func (q *Quotas) Remove() (err error) {
	for _, dir := range q.dirs {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}

// setInGroup writes numbers to a file of a group. It creates none, because an ordinary directory would limit nothing.
func setInGroup(dir, file string, numbers ...any) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, numbers...)
	return errors.Join(err, f.Close())
}
