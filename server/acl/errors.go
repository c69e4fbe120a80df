package acl

// refusal is an error with a text of Redis, which clients match.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	errSyntax        refusal = "Syntax error"
	errUnknownName   refusal = "Unknown command or category name in ACL"
	errFirstArgument refusal = "Allowing first-arg of a subcommand is not supported"
	errNoPassword    refusal = "The password you are trying to remove from the user does not exist"
	errHash          refusal = "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
	errName          refusal = "Usernames can't contain spaces or null characters"
	errDatabase      refusal = "The provided database ID is out of range"
	errDeleteDefault refusal = "The 'default' user cannot be removed"
	errAfterAllKeys  refusal = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. " +
		"Try 'resetkeys' to start with an empty list of patterns"
	errAfterAllChannels refusal = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. " +
		"Try 'resetchannels' to start with an empty list of channels"
)
