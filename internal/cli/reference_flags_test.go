package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// flagText is a flag with its line in the reference.
type flagText struct{ name, line string }

// flagGroup is a set of flags that the reference describes once.
type flagGroup struct {
	title string
	flags []flagText
}

// commonFlags returns the groups. Each has the flags that some commands describe identically,
// unless an earlier group has them.
func commonFlags(root *cobra.Command) []flagGroup {
	var groups []flagGroup
	var taken []flagText
	for _, g := range []struct{ title, commands string }{
		{"Connection", "delete nodes"},
		{"Job file", "train predict data"},
		{"Training", "train cv submit init validate"},
		{"Model", "eval predict explain sample generate serve"},
		{"Retrieval", "train eval"},
		{"Node", "up join coordinator worker"},
		{"Coordinator", "up coordinator"},
		{"Worker", "up join worker"},
		{"Single worker", "join worker"},
	} {
		var flags []flagText
		for i, name := range strings.Fields(g.commands) {
			cmd, _, _ := root.Find([]string{name})
			its := flagsOf(cmd)
			if i == 0 {
				flags = without(its, taken)
			}
			flags = slices.DeleteFunc(flags, func(f flagText) bool { return f.name == "json" || !slices.Contains(its, f) })
		}
		groups, taken = append(groups, flagGroup{g.title, flags}), append(taken, flags...)
	}
	return groups
}

// describeFlags writes the flags of a command. It links to a group instead if the command has all
// of the group's flags, and most of them with the same description.
func describeFlags(out *strings.Builder, flags []flagText, common []flagGroup) {
	own := flags
	var links []string
	for _, g := range common {
		missing := func(f flagText) bool {
			return !slices.ContainsFunc(flags, func(o flagText) bool { return o.name == f.name })
		}
		if !slices.ContainsFunc(g.flags, missing) && 2*len(without(g.flags, flags)) < len(g.flags) {
			title := strings.ToLower(g.title)
			links = append(links, fmt.Sprintf("[%s](#%s-flags)", title, strings.ReplaceAll(title, " ", "-")))
			own = without(own, g.flags)
		}
	}
	out.WriteString(flagList(own))
	if len(links) > 0 {
		fmt.Fprintf(out, "\nCommon flags: %s.\n", strings.Join(links, ", "))
	}
}

// byPurpose lists the flags of a group. Those for training get the headings of their help.
func byPurpose(g flagGroup) (text string) {
	if g.title != "Training" {
		return flagList(g.flags)
	}
	rest := g.flags
	for _, purpose := range cliflag.Groups() {
		var flags []flagText
		for _, entry := range purpose.Flags {
			if i := slices.IndexFunc(rest, func(f flagText) bool { return f.name == strings.Fields(entry)[0] }); i >= 0 {
				flags = append(flags, rest[i])
			}
		}
		if rest = without(rest, flags); len(flags) > 0 {
			text += "\n" + purpose.Title + ":\n" + flagList(flags)
		}
	}
	return flagList(rest) + text
}

func without(flags, others []flagText) []flagText {
	return slices.DeleteFunc(slices.Clone(flags), func(f flagText) bool { return slices.Contains(others, f) })
}

func flagList(flags []flagText) string {
	if len(flags) == 0 {
		return ""
	}
	list := "\n"
	for _, f := range flags {
		list += f.line
	}
	return list
}

func flagsOf(cmd *cobra.Command) []flagText {
	var flags []flagText
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, flagText{f.Name, flagLine(f)})
		}
	})
	return flags
}

func flagLine(f *pflag.Flag) string {
	kind, usage := pflag.UnquoteUsage(f)
	name := strings.TrimSpace("--" + f.Name + " " + kind)
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if setting := config.Setting(f); setting != f.Name {
		usage = strings.Replace(usage, "; in files "+setting, "", 1) // the help of some flags says so itself
		usage += fmt.Sprintf(" (`%s` in the environment, `%s` in files)", config.Env(setting), setting)
	}
	switch {
	case slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue):
	case f.Name == "id" && strings.HasPrefix(usage, "name of this worker"):
		usage += " (default: the host name)"
	case strings.HasPrefix(f.DefValue, "[") && strings.HasSuffix(f.DefValue, "]"):
		usage += " (default: `" + f.DefValue[1:len(f.DefValue)-1] + "`)"
	default:
		usage += " (default: `" + f.DefValue + "`)"
	}
	return fmt.Sprintf("- `%s`: %s\n", name, strings.ReplaceAll(markdown(usage), "\n", " "))
}
