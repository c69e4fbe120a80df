//go:build !linux

package lab

import "os/exec"

// Host is this machine. Only Linux has further hosts.
type Host struct{ IP string }

// start starts a process. It outlives a test program that is killed.
func (*Host) start(cmd *exec.Cmd, _ uintptr) error { return cmd.Start() }
