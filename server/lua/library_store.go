package lua

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// Store keeps the libraries on all nodes: a map from names to values, of which "" means none.
type Store interface {
	// Digest changes with the values. It is quick.
	Digest() uint64
	Values() map[string]string
	// WasDeleted reports whether the last change of a name has deleted its value.
	WasDeleted(name string) bool
	// Change stores the values that edit returns. edit runs again if another change of one of them came first.
	Change(ctx context.Context, edit func(current func(name string) string) (map[string]string, error)) error
}

// guardName is no library. Every change writes it, so that each sees the functions of all earlier ones.
const guardName = "#"

// catalog is the decoded content of the Store. It is immutable.
type catalog struct {
	digest    uint64
	stored    map[string]string
	libraries map[string]*Library
	functions map[string]*Function // by name in lower case
}

// catalog returns the present content of the store. Libraries that have not changed stay compiled.
func (e *Engine) catalog() *catalog {
	old, store := e.known.Load(), e.options.Libraries
	if store == nil || store.Digest() == old.digest {
		return old
	}
	c := &catalog{digest: store.Digest(), libraries: map[string]*Library{}, functions: map[string]*Function{}}
	c.stored = store.Values() // after the digest, so that they are not older
	for _, name := range slices.Sorted(maps.Keys(c.stored)) {
		l := old.libraries[name]
		if c.stored[name] != old.stored[name] {
			l = decodeLibrary(name, c.stored[name])
		}
		if l == nil || name == guardName {
			continue
		}
		// Changes that did not see each other may have left two functions of one name. All nodes take the same.
		for _, f := range l.Functions {
			c.functions[strings.ToLower(f.Name)] = f
		}
		c.libraries[name] = l
	}
	e.known.Store(c)
	return c
}

// Function returns the function with a name, in any case, or nil.
func (e *Engine) Function(name []byte) *Function {
	if len(name) > MaxLibraries {
		return nil
	}
	return e.catalog().functions[strings.ToLower(string(name))]
}

// Libraries returns all libraries by name.
func (e *Engine) Libraries() []*Library {
	return slices.SortedFunc(maps.Values(e.catalog().libraries), func(a, b *Library) int { return strings.Compare(a.Name, b.Name) })
}

// WasDeleted reports whether a library has existed, and does not any more.
func (e *Engine) WasDeleted(name string) bool {
	return e.options.Libraries != nil && e.options.Libraries.WasDeleted(name)
}

// ChangeLibraries lets edit change the libraries by name, and stores the result on all nodes. edit may run
// several times. An error is a Failure, or that of edit or of the Store.
func (e *Engine) ChangeLibraries(ctx context.Context, edit func(libraries map[string]*Library) error) error {
	if e.options.Libraries == nil {
		return Failure("ERR this node has no place for functions")
	}
	return e.options.Libraries.Change(ctx, func(func(string) string) (map[string]string, error) {
		old := e.catalog()
		next, changed := map[string]*Library{}, map[string]string{guardName: "1"}
		maps.Copy(next, old.libraries)
		if err := edit(next); err != nil {
			return nil, err
		}
		for name := range old.libraries {
			if next[name] == nil {
				changed[name] = ""
			}
		}
		owners := map[string]*Library{}
		for name, l := range next {
			if l != old.libraries[name] {
				changed[name] = l.encode()
			}
			for _, f := range l.Functions {
				key := strings.ToLower(f.Name)
				if other := owners[key]; other != nil && (l != old.libraries[name] || other != old.libraries[other.Name]) {
					return nil, Failure("ERR Function " + f.Name + " already exists")
				}
				owners[key] = l
			}
		}
		return changed, nil
	})
}
