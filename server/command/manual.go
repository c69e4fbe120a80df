package command

import (
	"strings"
)

// Syntax formats arguments as in a manual: [NX | XX] [EX seconds] key [key ...].
func Syntax(args []Arg) string {
	parts := make([]string, len(args))
	for i, a := range args {
		parts[i] = a.syntax()
	}
	return strings.Join(parts, " ")
}

func (a Arg) syntax() string {
	text := a.withoutToken()
	if a.Type != ArgPureToken && a.Token != "" {
		text = a.Token + " " + text
	}
	if a.Flags&Multiple != 0 {
		again := a.withoutToken()
		if a.Flags&MultipleToken != 0 {
			again = text
		}
		text += " [" + again + " ...]"
	}
	if a.Flags&Optional != 0 {
		text = "[" + text + "]"
	}
	return text
}

// withoutToken formats an argument without its token, repetitions and outer brackets.
func (a Arg) withoutToken() string {
	switch a.Type {
	case ArgPureToken:
		return a.Token
	case ArgBlock:
		return Syntax(a.Args)
	case ArgOneOf:
		choices := make([]string, len(a.Args))
		for i, choice := range a.Args {
			choices[i] = choice.syntax()
		}
		text := strings.Join(choices, " | ")
		if a.Flags&Optional == 0 || a.Token != "" {
			text = "<" + text + ">"
		}
		return text
	}
	if a.Display != "" {
		return a.Display
	}
	return a.Name
}

// title returns the command as a user types it, such as CONFIG GET.
func (c *Command) title() string { return upper(strings.ReplaceAll(c.fullName, "|", " ")) }

func upper(s string) string { return strings.ToUpper(s) }
