package daemon

import (
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Main runs cmd as a standalone program without custom layers, and returns the exit code. Flags may also be set through
// environment variables and a configuration file.
func Main(cmd *cobra.Command) int {
	machine.LimitThreads()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	config.Bind(CompleteAddresses(cmd), os.LookupEnv)
	wrap.Help(cmd)
	ctx, stop := signal.NotifyContext(Begin(nn.Kinds{}), os.Interrupt, syscall.SIGTERM)
	defer stop()

	flush := QueueOutput(cmd)
	defer flush()
	cmd.SetOut(display.Escaping(cmd.OutOrStdout()))
	cmd.SetErr(display.Escaping(cmd.ErrOrStderr()))

	if err := cmd.ExecuteContext(ctx); err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s\n", cmd.Name(), strings.TrimPrefix(join.Redact(err.Error()), cmd.Name()+": "))
		return 1
	}
	return 0
}
