//go:build linux

package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"kvstore/tests/lab"
)

const (
	// quotaPeriod is the kernel's default period of a quota in microseconds, which Kubernetes uses too.
	quotaPeriod = 100_000
	// LeastQuota is the kernel's minimum, in cores.
	LeastQuota = 0.01
)

// Quotas holds the directories of control groups that limit processor time.
type Quotas []string

// CheckQuotas returns an error if the program cannot set quotas, so that it fails before a long build.
func CheckQuotas() error {
	var q Quotas
	_, err := q.create("check", 1)
	return errors.Join(err, q.Remove())
}

// create makes a group whose processes may use so many cores together.
func (q *Quotas) create(name string, cores float64) (dir string, err error) {
	root, file := "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us" // version 1
	if _, err := os.Stat(filepath.Join(root, file)); err != nil {
		root, file = "/sys/fs/cgroup", "cpu.max"
	}
	dir = filepath.Join(root, fmt.Sprintf("kvstore-quota-%d-%s", os.Getpid(), name))
	if err = os.Mkdir(dir, 0o755); err == nil {
		*q = append(*q, dir)
		err = setInGroup(dir, file, int(cores*quotaPeriod))
	}
	if err != nil {
		return "", fmt.Errorf("a quota of processor time needs root, and control groups with the controller cpu: %w", err)
	}
	return dir, nil
}

// Add moves a running server into a group of its own.
func (q *Quotas) Add(s *lab.Server, cores float64) error {
	dir, err := q.create(fmt.Sprint(s.Pid()), cores)
	if err != nil {
		return err
	}
	return setInGroup(dir, "cgroup.procs", s.Pid())
}

// Remove removes the groups. Their servers must have ended.
func (q *Quotas) Remove() (err error) {
	for _, dir := range *q {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}

// setInGroup writes a file of a group. It creates none, because an ordinary directory would limit nothing.
func setInGroup(dir, file string, n int) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, n)
	return errors.Join(err, f.Close())
}
