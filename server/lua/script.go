package lua

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"kvstore/server/lua/vm"
)

// Digest is the SHA-1 of the text of a script.
type Digest [sha1.Size]byte

// DigestOf returns the digest of a text.
func DigestOf(text []byte) Digest { return sha1.Sum(text) }

// ParseDigest reads 40 hexadecimal digits.
func ParseDigest(digits []byte) (d Digest, ok bool) {
	if len(digits) != hex.EncodedLen(len(d)) {
		return d, false
	}
	_, err := hex.Decode(d[:], digits)
	return d, err == nil
}

func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// Script is a compiled script. It is immutable.
type Script struct {
	Digest Digest
	// Shebang reports that the first line is "#!lua", which may have the other two as flags.
	Shebang, NoWrites, NoCluster bool
	// Plain reports that no run can make other calls than Calls.
	Plain bool
	Calls []Call

	text     string
	function string // the name of the function to call, if program is the body of a library
	program  *vm.Program
}

// Failure is an error whose text is an error reply, with its code.
type Failure string

func (f Failure) Error() string { return string(f) }

var errTooLarge = errors.New("the compiled script is larger than script.cache_size")

// compile returns a script that takes at most limit bytes, or a Failure.
func compile(text []byte, limit int) (*Script, error) {
	s := &Script{Digest: DigestOf(text), text: string(text)}
	body, err := s.readShebang()
	if err != nil {
		return nil, err
	}
	s.program, err = vm.Compile("@user_script", body, chargeUpTo(limit))
	if err != nil {
		return nil, Failure("ERR Error compiling script (new function): " + err.Error())
	}
	s.Calls, s.Plain = findCalls(body)
	return s, nil
}

// chargeUpTo ends a compilation at so many bytes.
func chargeUpTo(limit int) func(bytes int) error {
	return func(bytes int) error {
		if limit -= bytes; limit < 0 {
			return errTooLarge
		}
		return nil
	}
}

// maxShebang is as much as the cache allows for beside the program.
const maxShebang = 512

// DeclaresNoWrites returns what Script.NoWrites would be, without compiling the text.
func DeclaresNoWrites(text []byte) bool {
	if !bytes.HasPrefix(text, []byte("#!")) {
		return false
	}
	s := Script{text: string(text[:min(len(text), maxShebang+1)])}
	_, err := s.readShebang()
	return err == nil && s.NoWrites
}

// readShebang sets the flags. It returns the rest of the text, whose lines keep their numbers.
func (s *Script) readShebang() (body string, err error) {
	if !strings.HasPrefix(s.text, "#!") {
		return s.text, nil
	}
	end := strings.IndexByte(s.text, '\n')
	if end < 0 || end > maxShebang {
		return "", Failure("ERR Invalid script shebang")
	}
	words := strings.Fields(s.text[:end])
	if s.Shebang = words[0] == "#!lua"; !s.Shebang {
		return "", Failure("ERR Unexpected engine in script shebang: " + words[0])
	}
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return "", Failure("ERR Unknown lua shebang option: " + option)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				s.NoWrites = true
			case "no-cluster":
				s.NoCluster = true
			case "", "allow-oom", "allow-stale", "allow-cross-slot-keys": // always allowed
			default:
				return "", Failure("ERR Unexpected flag in script shebang: " + flag)
			}
		}
	}
	return s.text[end:], nil
}

// errorText returns the reply for a Lua error with the given message.
func (s *Script) errorText(message string, e *vm.Error) string {
	if e.Source == "" {
		return message
	}
	return fmt.Sprintf("%s script: %s, on %.200s:%d.", message, cmp.Or(s.function, s.Digest.String()), e.Source, e.Line)
}
