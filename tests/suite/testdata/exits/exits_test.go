package exits

import (
	"testing"
)

func TestMain(*testing.M)        {}
func TestNeverBegins(*testing.T) {}
