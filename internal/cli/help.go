package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
)

// setHelp gives the program two levels of help. The flags -h and --help print a short version, and `lockstep help`
// prints the full version.
func setHelp(root *cobra.Command) {
	full := new(bool)
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Short, help.Long = "List all commands, or explain one", ""
	explain := help.Run
	help.Run = func(cmd *cobra.Command, args []string) {
		*full = true
		explain(cmd, args)
	}

	wrap.Help(root)
	groupFlags(root, full)

	complete := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root && !*full {
			fmt.Fprint(cmd.OutOrStdout(), firstScreen(root))
		} else {
			complete(cmd, args)
		}
	})
}

// groupFlags makes the help list flags by topic for the commands that accept a data file in place of a job file. These
// commands have dozens of flags, and are recognized by having --horizon and --machines.
func groupFlags(cmd *cobra.Command, full *bool) {
	if cmd.Flags().Lookup("horizon") != nil && cmd.Flags().Lookup("machines") != nil {
		wrap.GroupedHelp(cmd, cliflag.Groups(), full)
	}
	for _, c := range cmd.Commands() {
		groupFlags(c, full)
	}
}

// firstScreen returns the short help for newcomers. It lists only the commands that the README uses, and takes fewer
// than 24 lines of 80 columns.
func firstScreen(root *cobra.Command) string {
	var text strings.Builder
	list := func(title string, names ...string) {
		fmt.Fprintf(&text, "\n%s:\n", title)
		width := len(slices.MaxFunc(names, func(a, b string) int { return len(a) - len(b) }))
		for _, name := range names {
			cmd, _, _ := root.Find([]string{name})
			fmt.Fprintf(&text, "  %-*s  %s\n", width, name, cmd.Short)
		}
	}

	text.WriteString("Train and fine-tune neural networks on CPUs, with bit-identical results.\n" +
		"New here? Run `lockstep demo`, then `lockstep train table.csv --target COLUMN`.\n" +
		"Usage: lockstep COMMAND [flags]\n")
	list("On this machine", "demo", "train", "predict", "serve", "bench")
	list("On a cluster", "run", "up", "join", "token", "coordinator", "worker", "submit", "watch", "download")
	text.WriteString("`lockstep help` lists all commands, and `lockstep help COMMAND` explains one.\n")
	return text.String()
}
