package wrap

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpWidth is the width of help texts in columns, whether or not the output is a terminal.
const helpWidth = 80

// Help makes the help of root and its subcommands fit 80 columns.
func Help(root *cobra.Command) {
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		lines := append(description(cmp.Or(cmd.Long, cmd.Short)), "")
		for line := range strings.Lines(strings.ReplaceAll(cmd.UsageString(), " \\\n", " ")) {
			line = strings.TrimRight(line, " \n")
			if line == "  "+cmd.UseLine() || isExample(cmd, line) {
				lines = append(lines, commandLine(line)...)
			} else {
				lines = append(lines, listItem(line)...)
			}
		}
		writeHelp(cmd, lines)
	})
}

func writeHelp(cmd *cobra.Command, lines []string) {
	// Ignore the error, because cobra's help functions cannot return one.
	_, _ = cmd.OutOrStdout().Write([]byte(strings.Join(lines, "\n") + "\n"))
}

// isExample reports whether line is one of the examples of cmd.
func isExample(cmd *cobra.Command, line string) bool {
	return slices.Contains(strings.Split(strings.ReplaceAll(cmd.Example, " \\\n", " "), "\n"), line)
}

// description rewraps the paragraphs of a help text to helpWidth. Indented lines keep their line breaks.
func description(text string) (lines []string) {
	var words []string
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		if line != "" && line[0] != ' ' && line[0] != '\t' {
			words = append(words, strings.Fields(line)...)
			continue
		}
		lines, words = slices.Concat(lines, Columns.fill("", 0, words, helpWidth), listItem(line)), nil
	}
	return append(lines, Columns.fill("", 0, words, helpWidth)...)
}

// listItem wraps a long line of a list, such as a flag with its description. Continuation lines are indented to the
// start of the line's last column.
func listItem(line string) []string {
	if length(line) <= helpWidth {
		return []string{line}
	}
	at := 0
	if gap := strings.LastIndex(line[:helpWidth-minWrapped], "  "); gap >= 0 {
		at = len(line) - len(strings.TrimLeft(line[gap:], " "))
	}
	// In a list of commands, the longest name is followed by only one space, so the search above has found the line's
	// indentation instead of a gap. Skip the name in that case.
	if name, _, _ := strings.Cut(line[at:], " "); at == columnGap {
		at += len(name) + 1
	}
	return Paragraph(strings.TrimRight(line[:at], " "), length(line[:at]), line[at:], helpWidth)
}

// commandLine wraps a long shell command, preferably before a flag. Each continued line ends with a backslash.
func commandLine(line string) []string {
	if length(line) <= helpWidth {
		return []string{line}
	}
	var parts []string
	for _, word := range strings.Fields(line) {
		if last := len(parts) - 1; last < 0 || strings.HasPrefix(word, "--") || strings.HasPrefix(word, "[") || length(parts[last]+word) > helpWidth-10 {
			parts = append(parts, word)
		} else {
			parts[last] += " " + word
		}
	}
	parts[0] = "  " + parts[0]
	lines := Columns.fill("", 0, parts, helpWidth-len("     \\"))
	return strings.Split(strings.Join(lines, " \\\n    "), "\n")
}
