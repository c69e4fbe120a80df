package restore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvstore/cluster/backup"
)

// choosePart returns the part of a backup that a node becomes, or nil if the node is to start empty.
//
// When hosts restore together, each part goes to one name only. Otherwise each host could become the same
// node, and a backup of one node would make as many clusters.
func (o *Options) choosePart(a backup.Source, node string) (*backup.Manifest, error) {
	part, err := a.Part(node)
	isLone, isFirstPod := len(a.Parts) == 1, node == o.StatefulSet+"-0"
	hasPods := slices.ContainsFunc(a.Parts, func(m *backup.Manifest) bool { return o.isPod(m.Node) })
	switch {
	case err == nil:
		return part, nil
	case isLone && o.All == "":
		return a.Parts[0], nil
	case !o.isPod(node):
	case isLone && isFirstPod:
		if !hasPods {
			return a.Parts[0], nil
		}
	case isLone || hasPods:
		return nil, nil
	}
	return nil, fmt.Errorf("%w, on one host only; a further node starts empty, and joins", err)
}

// isPod reports whether a name is that of a pod of o.StatefulSet.
func (o *Options) isPod(name string) bool {
	ordinal, hasPrefix := strings.CutPrefix(name, o.StatefulSet+"-")
	_, err := strconv.ParseUint(ordinal, 10, 32)
	return o.StatefulSet != "" && hasPrefix && err == nil
}

// leaveEmpty is the restore of a node that the backup lacks.
func (o *Options) leaveEmpty(node string) (*Restored, error) {
	if err := backup.Empty(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("the backup lacks %s, which must start empty: %w", node, err)
	}
	return new(Restored), nil
}
