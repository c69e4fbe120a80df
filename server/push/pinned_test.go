package push

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinned060Redirects(t *testing.T) {
	pinned.Open(t).Check("head and kinds", []byte{redirectHead, byte(itemKey), byte(itemBroadcast), byte(itemAllKeys)})
}
