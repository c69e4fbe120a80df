package migrate

import "slices"

// An import of one database only adds libraries. So it does not replay the commands on them, but finds out which
// libraries the files have at their end.

// followLibraries applies FUNCTION to the libraries of the input. It returns an error if it cannot.
func (in *input) followLibraries(c command) error {
	last := string(c.args[len(c.args)-1])
	remove := func(name string) {
		in.libraries = slices.DeleteFunc(in.libraries, func(l library) bool { return l.name() == name })
	}
	switch {
	case c.option(1, "load") == 1:
		remove(library(last).name())
		in.libraries = append(in.libraries, library(last))
	case c.option(1, "delete") == 1:
		remove(last)
	case c.option(1, "flush") == 1:
		in.libraries = nil
	default:
		return errAnyDatabase
	}
	return nil
}

// takeLibraries removes the libraries from the input, and returns the commands that add them to a target.
func (in *input) takeLibraries(s *session) (commands [][]string, err error) {
	want := map[string]library{}
	for _, l := range in.libraries {
		want[l.name()] = l
	}
	if in.libraries = nil; len(want) == 0 {
		return nil, nil
	}
	r, err := s.do("FUNCTION", "LIST", "WITHCODE")
	return s.dbs.libraryChanges(librariesOf(r), want, in.refused), err
}
