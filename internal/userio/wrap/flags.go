package wrap

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// FlagGroup is a list of flags that a command's help shows under one heading.
type FlagGroup struct {
	Title string
	// Flags lists the names of the flags. A name may be followed by a placeholder for the flag's value, as in "out
	// FILE". Flags that the command does not have are skipped.
	Flags []string
}

// flagTextColumn is the terminal column at which the descriptions of flags begin in the output of GroupedHelp.
const flagTextColumn = 30

// GroupedHelp changes a command's help so that it begins with the examples and lists the flags in groups. Flags that
// belong to no group come first, under the heading "Flags:".
//
// The long description is printed only if *full is true. The caller sets *full when the user runs `help COMMAND`.
func GroupedHelp(cmd *cobra.Command, groups []FlagGroup, full *bool) {
	inherited := cmd.HelpFunc()
	cmd.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c != cmd { // Subcommands inherit this function, but should keep the ordinary help.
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

// groupLines formats all visible flags of a command under the headings of their groups.
func groupLines(cmd *cobra.Command, groups []FlagGroup) (lines []string) {
	cmd.LocalFlags() // LocalFlags is called for its side effect, which adds the flags of the parent commands to cmd.Flags().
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

// flagLines formats the help of one flag. The value argument is a placeholder such as FILE. If it is empty, the flag's
// type is shown instead.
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
