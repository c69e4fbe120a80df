package datadir

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/storage/corrupt"
)

// CheckVersions returns a *corrupt.NewerError when a newer release wrote one of the files. It comes
// before anything in the directory is changed, because a start rewrites some files and drops the
// fields that it does not know. Readers of the files report those that are damaged or missing.
func (d Dir) CheckVersions() error {
	for _, f := range []struct {
		name string
		// newer says what this release does not know of the content, "" when it knows everything.
		newer func(content []byte) string
	}{
		{IdentityName, newerIdentity}, {ClockName, newerClock}, {RingName, newerRing}, {RegisterName, newerRegister}, {usersName, newerUsers},
		{functionsName, newerUsers}, {prefixesName, newerUsers}, {settingsName, newerUsers},
	} {
		content, found, err := d.read(f.name)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		if what := f.newer(content); what != "" {
			return &corrupt.NewerError{File: filepath.Join(d.Path, f.name), What: what}
		}
	}
	return nil
}

func newerIdentity(content []byte) string {
	var id struct{ Format int }
	if json.Unmarshal(content, &id) == nil && id.Format > newestFormat {
		return fmt.Sprintf("format %d", id.Format)
	}
	return ""
}

// newerClock recognizes another form of the file by its length, because the file has no version.
// All forms have to end with the hash of what is before it.
func newerClock(content []byte) string {
	if sum := len(content) - 8; sum > 8 && xxhash.Sum64(content[:sum]) == binary.BigEndian.Uint64(content[sum:]) {
		return fmt.Sprintf("a form of %d bytes", len(content))
	}
	return ""
}

func newerRing(content []byte) string {
	if _, err := ring.Decode(content); errors.Is(err, ring.ErrNewer) {
		return err.Error()
	}
	return ""
}

func newerRegister(content []byte) string {
	if err := consensus.CheckState(content); errors.Is(err, consensus.ErrNewer) {
		return err.Error()
	}
	return ""
}
