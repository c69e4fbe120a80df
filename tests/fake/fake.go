// Package fake has the stand-ins that the tests of several packages share.
package fake

// Ready is the command.Readiness of a node that has no objection.
type Ready struct{}

func (Ready) HasRing() bool        { return true }
func (Ready) IsLeaving() bool      { return false }
func (Ready) Serves() error        { return nil }
func (Ready) TakesClients() error  { return nil }
func (Ready) CutOff() error        { return nil }
func (Ready) WriteError() error    { return nil }
func (Ready) MissingVotes() string { return "" }
