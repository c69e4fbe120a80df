package ring

import (
	"errors"

	"kvstore/config/profile"
)

// SetProfile returns the ring with another profile. The change moves no data.
func SetProfile(r *Ring, p profile.Profile) (*Ring, error) {
	switch {
	case r.Profile == p:
		return r, nil
	case r.LocalPrimaries && p.HasSloppyDatabase():
		return nil, errors.New("each data centre has its own primaries, which needs the profile dynamo; kvstore cluster prefer none ends that")
	}
	d := r.draft()
	d.Profile = p
	return d.seal()
}
