package daemon

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/node/service"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// install implements `lockstep join --service`. It joins the cluster before it starts the systemd service, so that the
// token need not be stored in the service's settings.
func (w *workerNode) install(cmd *cobra.Command, as string) error {
	if as != "" && as != join.Kind(true) {
		return usererr.Usage(errors.New("--service can only run a worker, so leave out --as"))
	}
	s, err := service.Open(cmd, service.Worker)
	if err != nil {
		return err
	}
	return s.Install(cmd.Context(), func() error {
		if _, err := w.chooseKind(cmd, join.Kind(true)); err != nil {
			return usererr.Usage(err)
		}
		if err := w.setUpIdentity(cmd.Context(), cmd.Flags(), zap.NewNop()); err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "joined the cluster as the worker %s\n", w.conf.ID)
		return errors.Join(w.conf.Listener.Close(), w.conf.Validate())
	}, s.Settle)
}
