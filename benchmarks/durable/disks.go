//go:build linux

package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"kvstore/benchmarks/harness"
)

// disks gives each server a delayed device, or with a delay of 0 leaves it on the machine's disk.
// The devices are quick until slowDown, so that the servers start and load their data quickly.
type disks struct {
	delay   time.Duration
	devices []*device
}

// device is a process that runs serveDevice.
type device struct {
	dir     string
	process *exec.Cmd
	delays  io.WriteCloser
	ready   *bufio.Scanner
}

func diskName(delay time.Duration) string {
	if delay == 0 {
		return "the machine's disk"
	}
	return fmt.Sprint(harness.Milliseconds(delay), " ms")
}

// provide creates the directory of a server.
func (d *disks) provide(dir string) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil || d.delay == 0 {
		return err
	}
	v := &device{dir: dir, process: exec.Command("/proc/self/exe", dir)}
	v.process.Args[0], v.process.Stderr = deviceProcess, os.Stderr
	v.process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not end a device before its server
	if v.delays, err = v.process.StdinPipe(); err != nil {
		return err
	}
	out, err := v.process.StdoutPipe()
	if err != nil {
		return err
	}
	if err := v.process.Start(); err != nil {
		return fmt.Errorf("start the device of %s: %w", dir, err)
	}
	v.ready, d.devices = bufio.NewScanner(out), append(d.devices, v)
	return v.setDelay(0)
}

// setDelay returns when the device is mounted and has the delay.
func (v *device) setDelay(delay time.Duration) error {
	if _, err := fmt.Fprintln(v.delays, int64(delay)); err != nil || !v.ready.Scan() {
		return fmt.Errorf("the device of %s has ended; it needs /dev/fuse, loop devices and mkfs.ext4", v.dir)
	}
	return nil
}

// slowDown gives all devices their delay. It first writes back what the start has left in memory.
func (d *disks) slowDown() error {
	for _, v := range d.devices {
		if err := errors.Join(harness.Command("sync", "--file-system", v.dir), v.setDelay(d.delay)); err != nil {
			return err
		}
	}
	return nil
}

// timeFlush returns the median time in milliseconds to overwrite one block and flush it, which is
// the least that a durable write costs. dir is a directory on the machine's disk.
func (d *disks) timeFlush(dir string) (float64, error) {
	const samples = 21
	if len(d.devices) > 0 {
		dir = d.devices[0].dir
	}
	file, err := os.OpenFile(filepath.Join(dir, "probe"), os.O_CREATE|os.O_WRONLY|syscall.O_DSYNC, 0o600)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	times, block := make([]float64, samples), make([]byte, blockSize)
	for i := range times {
		began := time.Now()
		if _, err := file.WriteAt(block, 0); err != nil {
			return 0, err
		}
		times[i] = harness.Milliseconds(time.Since(began))
	}
	return harness.Median(times), nil
}

// close removes the devices. Their servers must have ended.
func (d *disks) close() (err error) {
	for _, v := range d.devices {
		err = errors.Join(err, v.delays.Close())
	}
	for _, v := range d.devices {
		err = errors.Join(err, v.process.Wait())
	}
	return err
}
