package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// everyCommand returns cmd and all commands below it.
func everyCommand(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, everyCommand(sub)...)
	}
	return all
}

// This quick test checks only the flags and arguments of the examples. TestExamplesOfTheHelp in package e2e runs them.
func TestExamplesOfTheHelpAreValidCommands(t *testing.T) {
	word := regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)
	redirection := regexp.MustCompile(` [<>|#] .*`)
	checked := 0
	for _, cmd := range everyCommand(Program{}.root()) {
		for example := range strings.Lines(strings.ReplaceAll(cmd.Example, " && ", "\n")) {
			words := word.FindAllString(redirection.ReplaceAllString(example, ""), -1)
			if len(words) == 0 || words[0] != "lockstep" {
				continue
			}

			checked++
			found, args, err := Program{}.root().Find(words[1:])
			if err == nil {
				err = found.ParseFlags(args)
			}
			if err == nil {
				err = found.ValidateArgs(found.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: %v", strings.TrimSpace(example), err)
			}
		}
	}
	if checked < 80 {
		t.Errorf("found only %d examples", checked)
	}
}

// Each setting that the help of a training command shows must work on the job of the README.
func TestSettingsOfTheHelpWorkOnTheDigits(t *testing.T) {
	t.Chdir(t.TempDir())
	helpOf(t, "example", "digits")
	validate := func(args ...string) string {
		return helpOf(t, append([]string{"validate", "examples/digits/job.yaml", "--resolved"}, args...)...)
	}

	setting := regexp.MustCompile(`--(set [a-z]\S*=|lr |epochs |batch-size )\d[\d.]*`)
	seen := map[string]bool{}
	for _, name := range []string{"train", "submit", "tune", "cv", "demo", "init", "validate"} {
		help := strings.Join(strings.Fields(helpOf(t, "help", name)), " ")
		for _, example := range setting.FindAllString(help, -1) {
			if !seen[example] {
				seen[example] = true
				validate(strings.Fields(example)...)
			}
		}
	}
	if !seen["--set lr=0.01"] || !seen["--lr 0.01"] {
		t.Errorf("found only %v", seen)
	}

	want := validate("--set", "optimizer.adamw.lr=1e-5", "--set", "global_batch=16", "--set", "epochs=2")
	if got := validate("--lr", "0.00001", "--batch-size", "16", "--epochs", "2"); got != want {
		t.Errorf("the flags give\n%s\nwant\n%s", got, want)
	}

	t.Setenv("LOCKSTEP_LEARNING_RATE", "1e-5")
	t.Setenv("LOCKSTEP_EPOCHS", "7")
	if got := validate("--batch-size", "16", "--set", "epochs=2"); got != want {
		t.Errorf("the command line and the environment give\n%s\nwant\n%s", got, want)
	}
}
