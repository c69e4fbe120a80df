package settings

import (
	"maps"
	"time"
)

// Memory is what one node has configured, by name. It is saved with the settings, and is not shared.
type Memory struct {
	Values map[string]string `json:"configured"`
	// Since is when the node has read the values. It is zero in a new directory, and in one of release 0.6.0,
	// which remembers only some settings.
	Since time.Time `json:"since,omitzero"`
}

func (m Memory) clone() Memory {
	values := map[string]string{}
	maps.Copy(values, m.Values)
	return Memory{values, m.Since}
}

// Memory returns a copy of what Remember has stored last.
func (s *Store) Memory() Memory { return s.memory.Load().clone() }

// Remember replaces the memory. The node repeats a save that fails.
func (s *Store) Remember(m Memory) {
	m = m.clone()
	s.memory.Store(&m)
	s.SaveAgain()
}

// Configures reports whether the memory has a value.
func (s *Store) Configures(name, value string) bool {
	own, ok := s.memory.Load().Values[name]
	return ok && own == value
}

// editMark precedes the name and the value of an entry that says which value a configuration has last put in force.
const editMark = "+"

// NoteEdits tells all nodes of edits, by name. It needs no majority.
func (s *Store) NoteEdits(values map[string]string) {
	marked := map[string]string{}
	for name, value := range values {
		marked[editMark+name] = editMark + value
	}
	s.AssertAll(marked)
}

// ForgetEdit undoes NoteEdits for a name.
func (s *Store) ForgetEdit(name string) { s.Assert(editMark+name, "") }

// IsLastEdit reports whether the last edit of a name has had this value.
func (s *Store) IsLastEdit(name, value string) bool { return s.Get(editMark+name) == editMark+value }
