package acl

// Check returns the error that ACL SETUSER would return for a new user.
func (c *Catalog) Check(name string, rules []string) error {
	if hasSpace(name) {
		return errName
	}
	_, err := c.edit(name, "", rules, nil, "")
	return err
}
