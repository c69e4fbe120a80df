package collection

import "kvstore/cluster/vclock"

// Version returns a digest of the versions of a field or member, or 0 if it has none. Each write and
// each tombstone changes it.
func (c *Copy) Version(name []byte) uint64 {
	key, _ := c.lookUp(name)
	c.load()
	object := c.find(&c.elements, key)
	if object == nil || c.collectable(object) || c.fresh && lives(object) {
		return 0
	}
	return vclock.ElementDigest(key, object)
}

// Supersede makes the edits until Seal cover an event of another node that this copy has not seen.
// They must write all elements that the event has written. If the event arrives later, it then changes
// none of them, and brings none back that was removed since.
func (c *Copy) Supersede(event vclock.Dot) {
	c.beginEdit()
	c.object.Context.Add(event)
	c.superseded = event
}
