package harness

import (
	"fmt"
	"os"
	"os/exec"
)

// MountImage formats a file as ext4 of a size such as "4G", and mounts it on dir through a loop
// device. It needs root, and mkfs.ext4.
func MountImage(image, dir, size string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := Command("mkfs.ext4", "-q", image, size); err != nil {
		return err
	}
	return Command("mount", "-o", "loop,noinit_itable", image, dir)
}

// Command runs a program. If the program fails, the error has its output.
func Command(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}
