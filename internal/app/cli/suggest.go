package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// habits are words for which other programs have the same commands, with one word for each.
var habits = map[string]string{
	"rm": "remove", "del": "remove", "delete": "remove",
	"ls": "list", "ps": "list", "status": "list",
	"kill": "cancel", "stop": "cancel",
}

// elsewhere says which command does what the words of habits mean, where it has another name.
var elsewhere = map[string]string{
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

// unknownCommand returns an error if a command line that failed has a word in the place of a
// subcommand that is none. It names the command that was probably meant. People expect subcommands
// of jobs, too, which has none.
func unknownCommand(root *cobra.Command, line []string) error {
	cmd, rest, err := root.Find(line)
	if err != nil || !cmd.HasSubCommands() && cmd.Name() != "jobs" {
		return err
	}
	cmd.FParseErrWhitelist.UnknownFlags = true // they belong to the command that was meant
	if err := cmd.ParseFlags(rest); err != nil || cmd.Flags().NArg() == 0 {
		return nil
	}
	word := cmd.Flags().Arg(0)
	near := closestCommand(cmd, word)
	if cmd.ValidateArgs([]string{word}) == nil { // it can be a file or a job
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

// closestCommand returns the command that a word after cmd probably means, or "".
func closestCommand(cmd *cobra.Command, word string) string {
	word = strings.ToLower(word)
	usual := word
	if w := habits[word]; w != "" {
		usual = w
	}
	if other := elsewhere[cmd.CommandPath()+" "+usual]; other != "" {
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
