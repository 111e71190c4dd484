package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// NewHealth returns the command that checks a node. Container engines call it.
func NewHealth() *cobra.Command {
	var s connect.Session
	cmd := &cobra.Command{
		Use:    "health ADDRESS",
		Short:  "Check whether a coordinator or worker serves requests",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
			defer cancel()
			if err := client.Health(ctx, args[0], s.Security); err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "serving")
			return err
		},
	}
	cliflag.Session(&s, cmd.Flags())
	return cmd
}
