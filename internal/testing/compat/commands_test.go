package compat

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/cli"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// commands returns today's commands by their paths, such as "lockstep token create".
func commands() map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	var add func(*cobra.Command)
	add = func(cmd *cobra.Command) {
		cmd.InitDefaultHelpFlag() // This also merges the flags of the parent commands.
		all[cmd.CommandPath()] = cmd
		for _, below := range cmd.Commands() {
			add(below)
		}
	}

	root := cli.Commands()
	root.InitDefaultHelpCmd()
	root.InitDefaultVersionFlag()
	add(root)
	return all
}

// The reference lists each command with its own flags, and links to the groups of flags that commands share.
func TestDocumentedCommandsStay(t *testing.T) {
	list, today := newChecklist(t, 1000), commands()
	sections := map[string]string{}
	for _, section := range strings.Split(manual(t, ".md")["docs/reference/commands.md"], "\n### ") {
		title, text, _ := strings.Cut(section, "\n")
		sections[strings.ToLower(title)] = text
	}

	for path, text := range sections {
		if !strings.HasPrefix(path, "lockstep ") {
			continue
		}
		cmd := today[path]
		list.require(cmd != nil, "the command "+path)
		if cmd == nil {
			continue
		}

		for _, group := range mentions(`\(#([a-z-]+-flags)\)`, text) {
			text += sections[strings.ReplaceAll(group, "-", " ")]
		}
		for _, name := range mentions("(?m)^- `(?:-\\w, )?--([\\w-]+)", text) {
			list.require(cmd.Flags().Lookup(name) != nil, path+" --"+name)
		}
		for _, letter := range mentions("(?m)^- `-(\\w),", text) {
			list.require(cmd.Flags().ShorthandLookup(letter) != nil, path+" -"+letter)
		}
	}
}

// The guides also show flags that the help hides, and that the reference therefore leaves out.
func TestDocumentedCommandLinesStay(t *testing.T) {
	list, today := newChecklist(t, 100), commands()
	text := strings.ReplaceAll(joined(manual(t, ".md")), "\\\n", " ")
	// A command line ends at a shell operator, or where `lockstep run --` begins another command.
	text = strings.ReplaceAll(text, " -- ", "\n")

	for _, line := range mentions("(?m)(?:^|`|\\$ )(lockstep [^`|;&#\n]+)", text) {
		words := strings.Fields(line)
		length := 1
		for length < len(words) && today[strings.Join(words[:length+1], " ")] != nil {
			length++
		}
		if length == 1 { // This is a sentence about lockstep.
			continue
		}

		cmd := today[strings.Join(words[:length], " ")]
		for _, name := range mentions(` --([a-z][a-z-]*)`, line) {
			list.require(cmd.Flags().Lookup(name) != nil, cmd.CommandPath()+" --"+name)
		}
	}
}

// A variable either sets a flag, or the code reads it by its name.
func TestDocumentedVariablesStay(t *testing.T) {
	list := newChecklist(t, 30)
	code := joined(sources(t, "internal", ".go")) + joined(sources(t, "pkg", ".go")) + joined(sources(t, "python/src", ".py"))
	today := mentions(`"(LOCKSTEP_\w+)"`, code)
	for _, cmd := range commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			today = append(today, config.Env(config.Setting(f)))
			if !config.Isolated(f) {
				today = append(today, config.Env(f.Name))
			}
		})
	}

	for _, name := range mentions(`\b(LOCKSTEP_\w+)`, joined(manual(t, ".md"))) {
		list.require(slices.Contains(today, name), "the variable "+name)
	}
}
