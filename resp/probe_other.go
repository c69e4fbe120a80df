//go:build !linux

package resp

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	pollClosed     = unix.POLLHUP
	pollShowsClose = false      // POSIX does not promise it for a half that is closed behind unread input
	ioctlUnread    = 0x4004667f // FIONREAD of macOS and the BSDs, which package unix does not name
)

func waitBeforeClose(int) time.Duration { return 0 }
