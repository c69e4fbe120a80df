//go:build linux

package main

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"

	"kvstore/benchmarks/harness"
)

// disk is a file system whose device can hang. The device is a file on a second file system, which is frozen then.
// Writes still go to the kernel's memory, and flushes wait. The methods of a nil disk do nothing, but for hang.
type disk struct {
	mounts []string // the second file system comes first
	hangs  bool
}

// mountDisk mounts a new disk on a directory. It needs root, and mkfs.ext4.
func mountDisk(dir string) (*disk, error) {
	d, below := &disk{}, dir+".below"
	if err := d.mount(dir+".image", below, "4G"); err != nil {
		return d, err
	}
	return d, d.mount(filepath.Join(below, "image"), dir, "3G")
}

func (d *disk) mount(image, dir, size string) error {
	if err := harness.MountImage(image, dir, size); err != nil {
		return err
	}
	d.mounts = append(d.mounts, dir)
	return nil
}

func (d *disk) hang() error {
	err := harness.Command("fsfreeze", "--freeze", d.mounts[0])
	d.hangs = err == nil
	return err
}

func (d *disk) resume() error {
	if d == nil || !d.hangs {
		return nil
	}
	d.hangs = false
	return harness.Command("fsfreeze", "--unfreeze", d.mounts[0])
}

func (d *disk) unmount() (err error) {
	if d == nil {
		return nil
	}
	for _, dir := range slices.Backward(d.mounts) {
		err = errors.Join(err, syscall.Unmount(dir, syscall.MNT_DETACH))
	}
	return err
}
