package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// NewHealth returns the hidden `lockstep health` command, which container engines use as the health check of a
// coordinator or worker.
func NewHealth() *cobra.Command {
	var s connect.Session
	var service string
	cmd := &cobra.Command{
		Use:    "health ADDRESS",
		Short:  "Check whether a coordinator or worker serves requests",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
			defer cancel()
			if err := secure.CheckHealth(ctx, args[0], service, s.Security); err != nil {
				return fmt.Errorf("the health check of %s failed: %s", args[0], status.Convert(err).Message())
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "serving")
			return err
		},
	}
	cmd.Flags().StringVar(&service, "service", "", "name of the gRPC health check; a worker passes session only while it is connected to the leader")
	cliflag.Session(&s, cmd.Flags())
	return cmd
}
