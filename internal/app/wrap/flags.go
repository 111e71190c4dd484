package wrap

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// FlagGroup is a heading in the help of a command, with the flags below it.
type FlagGroup struct {
	Title string
	// Flags are names, each perhaps with the word that stands for its value: "out FILE". A command need not have them all.
	Flags []string
}

// flagTextColumn is the column in which the descriptions of grouped flags begin.
const flagTextColumn = 30

// GroupedHelp makes the help of cmd begin with its examples, and list its flags in groups; those without a group come first,
// below "Flags:". The long description is left to `help COMMAND`, which sets *full.
func GroupedHelp(cmd *cobra.Command, groups []FlagGroup, full *bool) {
	inherited := cmd.HelpFunc()
	cmd.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c != cmd { // a subcommand
			inherited(c, args)
			return
		}

		lines := description(cmd.Short + ".")
		if cmd.Example != "" {
			lines = append(lines, "", "Examples:")
			for line := range strings.SplitSeq(strings.ReplaceAll(cmd.Example, " \\\n", " "), "\n") {
				lines = append(lines, commandLine(line)...)
			}
		}
		lines = slices.Concat(lines, []string{"", "Usage:"}, commandLine("  "+cmd.UseLine()))
		if *full {
			lines = slices.Concat(lines, []string{""}, description(cmd.Long))
		}
		lines = slices.Concat(lines, subcommandLines(cmd), groupLines(cmd, groups))
		if !*full {
			lines = append(lines, "", "`"+strings.Replace(cmd.CommandPath(), " ", " help ", 1)+"` also explains what the command does.")
		}
		writeHelp(cmd, lines)
	})
}

func subcommandLines(cmd *cobra.Command) (lines []string) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			lines = append(lines, Paragraph("  "+c.Name(), flagTextColumn, c.Short, helpWidth)...)
		}
	}
	return section("Commands", lines)
}

// groupLines lists all visible flags of a command.
func groupLines(cmd *cobra.Command, groups []FlagGroup) (lines []string) {
	cmd.LocalFlags() // also merges the flags of the parent commands
	grouped := map[string]bool{}
	for _, g := range groups {
		var items []string
		for _, entry := range g.Flags {
			name, value, _ := strings.Cut(entry, " ")
			if f := cmd.Flags().Lookup(name); f != nil {
				items, grouped[name] = append(items, flagLines(f, value)...), true
			}
		}
		lines = append(lines, section(g.Title, items)...)
	}

	var others []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !grouped[f.Name] {
			others = append(others, flagLines(f, "")...)
		}
	})
	return append(section("Flags", others), lines...)
}

// section returns items below an empty line and a heading, or nil if there are none.
func section(title string, items []string) []string {
	if len(items) == 0 {
		return nil
	}
	return append([]string{"", title + ":"}, items...)
}

// flagLines describes a flag. value stands for its value; if it is "", the type does.
func flagLines(f *pflag.Flag, value string) []string {
	if f.Hidden {
		return nil
	}
	kind, usage := pflag.UnquoteUsage(f)
	label := "      --" + f.Name
	if f.Shorthand != "" {
		label = "  -" + f.Shorthand + ", --" + f.Name
	}
	if f.NoOptDefVal == "" {
		label += " " + cmp.Or(value, map[string]string{"int": "N", "strings": "LIST"}[kind], kind)
	}
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		usage += " (default: " + strings.Trim(f.DefValue, "[]") + ")"
	}
	return Paragraph(label, flagTextColumn, usage, helpWidth)
}
