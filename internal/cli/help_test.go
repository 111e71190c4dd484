package cli

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
)

func TestHelpFitsEightyColumns(t *testing.T) {
	root := Program{}.root()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		var out strings.Builder
		cmd.SetOut(&out)
		cmd.InitDefaultHelpFlag()
		if err := cmd.Help(); err != nil || !strings.Contains(out.String(), "Usage:") {
			t.Errorf("%s: %v\n%s", cmd.CommandPath(), err, &out)
		}
		for _, line := range strings.Split(out.String(), "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s --help is wider than 80 columns:\n%s", cmd.CommandPath(), line)
			}
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(root)
}

func helpOf(t *testing.T, args ...string) string {
	t.Helper()
	text, err := typed(t, args...)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestFirstScreenHasTheCommandsOfTheREADME(t *testing.T) {
	screen := helpOf(t, []string{}...)
	if lines := strings.Count(screen, "\n"); lines > 22 { // with the command above and the prompt below
		t.Errorf("%d lines do not fit a terminal of 24:\n%s", lines, screen)
	}
	if helpOf(t, "-h") != screen || helpOf(t, "--help") != screen {
		t.Errorf("-h or --help differs from:\n%s", screen)
	}
	for _, want := range []string{"New here? Run `lockstep demo`", "`lockstep help` lists all commands"} {
		if !strings.Contains(screen, want) {
			t.Errorf("no %q in\n%s", want, screen)
		}
	}

	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	all, root := helpOf(t, "help"), Program{}.root()
	for _, cmd := range root.Commands() {
		item := "\n  " + cmd.Name() + " "
		if !cmd.Hidden && !strings.Contains(all, item) {
			t.Errorf("lockstep help lacks %s", cmd.Name())
		}
		if regexp.MustCompile(`lockstep `+cmd.Name()+`\b`).Match(readme) && cmd.Name() != "help" && !strings.Contains(screen, item) {
			t.Errorf("the README uses %s, which the first screen lacks", cmd.Name())
		}
	}
}

func TestProgramListsTheDemoBeforeOtherCommands(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), os.Args[0], "help").Output()
	if err != nil || !strings.Contains(string(out), "All in one command:\n  demo ") {
		t.Errorf("got %v and\n%s", err, out)
	}
}

func TestTrainingHelpBeginsWithExamplesAndGroupsAllFlags(t *testing.T) {
	for _, name := range []string{"train", "submit"} {
		cmd, _, _ := Program{}.root().Find([]string{name})
		short, full := helpOf(t, name, "-h"), helpOf(t, "help", name)
		for _, text := range []string{short, full} {
			if !strings.HasPrefix(text, cmd.Short+".\n\nExamples:\n  lockstep "+name) {
				t.Errorf("the help of %s does not begin with examples:\n%s", name, text)
			}
			if _, rest, found := strings.Cut(text, "\nFlags:\n"); found {
				ungrouped, _, _ := strings.Cut(rest, "\n\n")
				t.Errorf("add these flags of %s to cliflag.Groups:\n%s", name, ungrouped)
			}
			cmd.Flags().VisitAll(func(f *pflag.Flag) {
				listed := regexp.MustCompile(`(?m)^  (-., |    )--`+f.Name+`\s`).FindAllString(text, -1)
				if f.Hidden != (len(listed) == 0) || len(listed) > 1 {
					t.Errorf("the help of %s lists --%s %d times", name, f.Name, len(listed))
				}
			})
		}
		if detail := "FILE may also be a table"; !strings.Contains(full, detail) || strings.Contains(short, detail) {
			t.Errorf("the description of %s belongs to `lockstep help` alone", name)
		}
	}
}

func TestGroupsNameOnlyFlagsThatExist(t *testing.T) {
	help := helpOf(t, "train", "-h") + helpOf(t, "submit", "-h")
	for _, g := range cliflag.Groups() {
		for _, entry := range g.Flags {
			if !strings.Contains(help, " --"+entry) {
				t.Errorf("%s: neither train nor submit has --%s", g.Title, entry)
			}
		}
	}
}
