package daemon

import (
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/address"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// CompleteAddresses makes the command of a node add the usual port to --listen and --advertise, and advertise the
// address of the default route if it listens on all addresses. It returns cmd.
func CompleteAddresses(cmd *cobra.Command) *cobra.Command {
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		listen, advertise, port := cmd.Flag("listen").Value, cmd.Flag("advertise").Value, workerPort
		if cmd.Name() == "coordinator" {
			port = strconv.Itoa(connect.BasePort)
		}
		_ = listen.Set(address.WithPort(listen.String(), port)) // strings take any value
		host, port, err := net.SplitHostPort(listen.String())
		switch {
		case err != nil || port == "0": // the node says what it lacks
		case advertise.String() != "":
			return advertise.Set(address.WithPort(advertise.String(), port))
		case join.Unspecified(host) && !knowsItsAddress(cmd):
			ip, warning := address.Own()
			if warning != "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: warning: %s\n", cmd.Name(), warning)
			}
			return advertise.Set(net.JoinHostPort(ip.String(), port))
		}
		return nil
	}
	return cmd
}

// knowsItsAddress reports whether a node has a better address than that of the default route. A coordinator has
// the one in --peers, and a worker that joins the one from which it calls the coordinators.
func knowsItsAddress(cmd *cobra.Command) bool {
	if cmd.Name() == "coordinator" {
		return cmd.Flag("peers").Changed
	}
	dir := cmd.Flag("data-dir").Value.String()
	id, _ := join.Load(join.NodeDir(dir)) // the worker reports a damaged one
	return dir != "" && id != nil || cmd.Flag("token").Value.String() != "" || cmd.Name() == "join"
}
