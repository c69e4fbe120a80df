package command

import "context"

const textNoACLFile = "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command " +
	"and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration."

// UsersFile is this node's file of users.
type UsersFile interface {
	// Load makes the users of the file those of the cluster.
	Load(ctx context.Context) error
	// Save writes the lines of ACL LIST.
	Save(lines []string) error
}

func runACLLoad(ctx context.Context, c *Ctx) {
	if c.Env.UsersFile == nil {
		c.Error(textNoACLFile)
	} else if c.Err = c.Env.UsersFile.Load(ctx); c.Err == nil {
		c.OK()
	}
}

func runACLSave(_ context.Context, c *Ctx) {
	if c.Env.UsersFile == nil {
		c.Error(textNoACLFile)
	} else if c.Err = c.Env.UsersFile.Save(c.userLines()); c.Err == nil {
		c.OK()
	}
}
