package acl

import (
	"slices"
	"strings"
)

// Catalog lists the commands and categories that rules may name. It must not change once it is in use.
type Catalog struct {
	size       int              // above the index of every command
	members    map[string][]int // indexes of commands by "get", "config", "config|get" or "@read"
	containers map[string]bool
}

// NewCatalog returns a catalog without commands.
func NewCatalog(categories []string) *Catalog {
	c := &Catalog{members: map[string][]int{"@all": nil}, containers: map[string]bool{}}
	for _, name := range categories {
		c.members["@"+name] = nil
	}
	return c
}

// Add adds a command such as "get" or "config|get". Selector.AllowsCommand takes its index.
func (c *Catalog) Add(name string, index int, categories []string) {
	groups := append(c.groups(name), "@all")
	for _, category := range categories {
		groups = append(groups, "@"+category)
	}
	for _, g := range groups {
		c.members[g] = append(c.members[g], index)
	}
	c.size = max(c.size, index+1)
}

// Tolerate lets rules name a command or a category that the server may lack, so that rules written for Redis apply.
func (c *Catalog) Tolerate(name string) {
	for _, g := range c.groups(name) {
		c.members[g] = slices.Clip(c.members[g])
	}
}

// groups returns the name of a command and that of its container, which it registers.
func (c *Catalog) groups(name string) []string {
	if container, _, nested := strings.Cut(name, "|"); nested {
		c.containers[container] = true
		return []string{name, container}
	}
	return []string{name}
}

// checkRule checks a rule in lower case that begins with + or -.
func (c *Catalog) checkRule(rule string) error {
	name := rule[1:]
	if _, known := c.members[name]; known {
		return nil
	}
	bar := strings.LastIndexByte(name, '|')
	if bar < 0 || rule[0] == '-' || name[0] == '@' {
		return errUnknownName
	}
	command, first := name[:bar], name[bar+1:]
	_, known := c.members[command]
	switch {
	case !known:
		return errUnknownName
	case strings.Contains(command, "|"):
		return errFirstArgument
	case first == "" || hasSpace(first):
		return errSyntax
	case c.containers[command]:
		return errUnknownName
	}
	return nil
}

// compile derives the allowed commands of a selector from its rules.
func (c *Catalog) compile(s *Selector) {
	s.allowed, s.firstArguments = make([]bool, c.size), map[int][]string{}
	for _, rule := range s.commands {
		members, known := c.members[rule[1:]]
		for _, i := range members {
			s.allowed[i] = rule[0] == '+'
			delete(s.firstArguments, i)
		}
		if command, first, ok := strings.Cut(rule[1:], "|"); ok && !known && rule[0] == '+' && !c.containers[command] {
			for _, i := range c.members[command] {
				s.firstArguments[i] = append(s.firstArguments[i], first)
			}
		}
	}
}
