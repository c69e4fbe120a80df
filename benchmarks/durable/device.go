//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"kvstore/benchmarks/harness"
)

// A delayed device has these layers: ext4, a loop device, a file that FUSE serves with a delay, and
// a sparse file on the machine's disk. FUSE stands in for dm-delay, which many kernels lack.
//
// Each device is a process. So the clients cannot hold up its answers, and it removes its mounts
// even if the benchmark is killed.

const (
	// deviceProcess is the name under which this program serves a device.
	deviceProcess = "durable-device"
	deviceSize    = 4 << 30
	blockSize     = 4096
	imageName     = "image"
	// queueDepth is the number of requests that a device delays side by side.
	queueDepth = 128
	// releaseWithin bounds the wait for the last user of a device that is unmounted.
	releaseWithin = 5 * time.Second
)

// serveDevice mounts a device on the directory args[0], and removes it when the standard input ends.
// Each line of the input sets the delay in nanoseconds, and gets an empty line as its answer.
func serveDevice(_ context.Context, args []string, out, _ io.Writer) (err error) {
	runtime.GOMAXPROCS(queueDepth) // a request that sleeps must not keep the next one waiting
	dir, below := args[0], args[0]+".fuse"
	image := &slowFile{}
	if image.file, err = os.Create(dir + ".image"); err != nil {
		return err
	}
	// The file stays open, and the machine gets its space back when this process ends.
	if err := errors.Join(image.file.Truncate(deviceSize), os.Remove(image.file.Name())); err != nil {
		return err
	}
	server, err := image.serve(below)
	if err != nil {
		return fmt.Errorf("mount FUSE on %s: %w", below, err)
	}
	defer func() {
		err = errors.Join(err, harness.Command("umount", "--lazy", below))
		released, release := context.WithTimeout(context.Background(), releaseWithin)
		go func() { server.Wait(); release() }()
		<-released.Done()
	}()
	if err := harness.MountImage(filepath.Join(below, imageName), dir, fmt.Sprint(deviceSize>>10, "K")); err != nil {
		return err
	}
	defer func() {
		image.delay.Store(0)
		err = errors.Join(err, harness.Command("umount", "--lazy", dir))
	}()
	if err := bypassCache(dir); err != nil {
		return err
	}
	for {
		var delay int64
		if _, err := fmt.Scanln(&delay); err != nil {
			return nil // the benchmark has ended
		}
		image.delay.Store(delay)
		fmt.Fprintln(out)
	}
}

// bypassCache makes the loop device of a directory pass each request on at once.
func bypassCache(dir string) error {
	loop, err := exec.Command("findmnt", "--noheadings", "--output=SOURCE", dir).Output()
	if err != nil {
		return fmt.Errorf("find the loop device of %s: %w", dir, err)
	}
	return harness.Command("losetup", "--direct-io=on", strings.TrimSpace(string(loop)))
}

// slowFile is a file of FUSE that delays each read and write. A write counts as stable when it is
// answered, as on a network volume, so the request to flush the device's cache takes no time.
type slowFile struct {
	fs.Inode
	file  *os.File
	delay atomic.Int64 // nanoseconds
}

// serve mounts a file system with this one file on a new directory.
func (f *slowFile) serve(dir string) (*fuse.Server, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	root, forever := &fs.Inode{}, 24*time.Hour
	return fs.Mount(dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, DisableXAttrs: true,
			MaxWrite: 1 << 20, MaxBackground: queueDepth, ExtraCapabilities: fuse.CAP_ASYNC_DIO,
		},
		AttrTimeout: &forever,
		OnAdd: func(ctx context.Context) {
			root.AddChild(imageName, root.NewPersistentInode(ctx, f, fs.StableAttr{}), false)
		},
	})
}

// answerAfter waits until the delay has passed since a request began. time.Sleep would add up to a
// millisecond.
func (f *slowFile) answerAfter(began time.Time) {
	due := began.Add(time.Duration(f.delay.Load()))
	for left := time.Until(due); left > 0; left = time.Until(due) {
		pause := unix.NsecToTimespec(int64(left))
		_ = unix.Nanosleep(&pause, nil) // the loop continues after a signal
	}
}

func (f *slowFile) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size, out.Blksize = 0o600, deviceSize, blockSize
	return fs.OK
}

func (f *slowFile) Setattr(ctx context.Context, h fs.FileHandle, _ *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	return f.Getattr(ctx, h, out)
}

func (f *slowFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, fs.OK
}

func (f *slowFile) Read(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	defer f.answerAfter(time.Now())
	n, err := unix.Pread(int(f.file.Fd()), data, offset)
	return fuse.ReadResultData(data[:max(n, 0)]), fs.ToErrno(err)
}

func (f *slowFile) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	defer f.answerAfter(time.Now())
	n, err := unix.Pwrite(int(f.file.Fd()), data, offset)
	return uint32(max(n, 0)), fs.ToErrno(err)
}

// Allocate serves the requests to discard or zero a range.
func (f *slowFile) Allocate(_ context.Context, _ fs.FileHandle, offset, size uint64, mode uint32) syscall.Errno {
	defer f.answerAfter(time.Now())
	return fs.ToErrno(unix.Fallocate(int(f.file.Fd()), mode, int64(offset), int64(size)))
}

func (f *slowFile) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return fs.OK }
