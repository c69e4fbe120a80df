//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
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
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := command("mkfs.ext4", "-q", image, size); err != nil {
		return err
	}
	if err := command("mount", "-o", "loop,noinit_itable", image, dir); err != nil {
		return err
	}
	d.mounts = append(d.mounts, dir)
	return nil
}

func (d *disk) hang() error {
	err := command("fsfreeze", "--freeze", d.mounts[0])
	d.hangs = err == nil
	return err
}

func (d *disk) resume() error {
	if d == nil || !d.hangs {
		return nil
	}
	d.hangs = false
	return command("fsfreeze", "--unfreeze", d.mounts[0])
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

func command(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}
