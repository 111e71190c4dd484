package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// synonyms maps command names that users know from other programs to one canonical verb for each action.
var synonyms = map[string]string{
	"rm": "remove", "del": "remove", "delete": "remove",
	"ls": "list", "ps": "list", "status": "list",
	"kill": "cancel", "stop": "cancel",
}

// guessedCommands maps command lines that users are likely to guess to the command that performs the action. The keys
// use the canonical verbs of the synonyms map.
var guessedCommands = map[string]string{
	"lockstep remove":       "lockstep delete",
	"lockstep list":         "lockstep jobs",
	"lockstep jobs list":    "lockstep jobs",
	"lockstep jobs remove":  "lockstep delete",
	"lockstep jobs cancel":  "lockstep cancel",
	"lockstep cluster list": "lockstep nodes",
	"lockstep runs list":    "lockstep runs",
	"lockstep runs remove":  "lockstep runs delete",
	"lockstep runs logs":    "lockstep runs show",
}

// unknownCommand checks whether a command line failed because it contains an unknown subcommand. If so, it returns an
// error that suggests the command that was probably meant. `lockstep jobs` has no subcommands but is checked too,
// because users try commands such as `lockstep jobs list`.
func unknownCommand(root *cobra.Command, line []string) error {
	cmd, rest, err := root.Find(line)
	if err != nil || !cmd.HasSubCommands() && cmd.Name() != "jobs" {
		return err
	}
	// Ignore unknown flags, because they probably belong to the command that the user meant.
	cmd.FParseErrWhitelist.UnknownFlags = true
	if err := cmd.ParseFlags(rest); err != nil || cmd.Flags().NArg() == 0 {
		return nil
	}
	word := cmd.Flags().Arg(0)
	near := closestCommand(cmd, word)
	// If the command accepts a positional argument, the unknown word may be a file name or a job id instead of a
	// misspelled subcommand.
	if cmd.ValidateArgs([]string{word}) == nil {
		if _, err := os.Stat(word); err == nil || near == "" || filepath.Ext(word) != "" {
			return nil
		}
	}
	todo := "`" + cmd.CommandPath() + " --help` lists the commands"
	if cmd == root {
		todo = "`lockstep help` lists the commands"
	}
	if near != "" {
		todo = "did you mean `" + near + "`?"
	}
	return usererr.Usage(usererr.Hint(fmt.Errorf("unknown command %q for %q", word, cmd.CommandPath()), todo))
}

// closestCommand returns the command that the user probably meant by an unknown subcommand of cmd. It returns "" if
// there is no good guess.
func closestCommand(cmd *cobra.Command, word string) string {
	word = strings.ToLower(word)
	usual := word
	if w := synonyms[word]; w != "" {
		usual = w
	}
	if other := guessedCommands[cmd.CommandPath()+" "+usual]; other != "" {
		return other
	}
	var names []string
	for _, c := range cmd.Commands() {
		if c.Name() == usual {
			return c.CommandPath()
		}
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	if near := suggest.Word(word, names); near != "" {
		return cmd.CommandPath() + " " + near
	}
	for _, c := range cmd.Root().Commands() {
		if c.Name() == word {
			return c.CommandPath()
		}
	}
	return ""
}
