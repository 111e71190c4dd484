package daemon

import (
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/connection/address"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// CompleteAddresses adds a hook to a coordinator or worker command that fills in incomplete addresses, and returns the
// command. The hook appends the default port to --listen and --advertise. If the node listens on all interfaces, the
// hook makes it advertise the machine's address on the default route.
func CompleteAddresses(cmd *cobra.Command) *cobra.Command {
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		listen, advertise, port := cmd.Flag("listen").Value, cmd.Flag("advertise").Value, workerPort
		if cmd.Name() == "coordinator" {
			port = strconv.Itoa(connect.BasePort)
		}
		_ = listen.Set(address.WithPort(listen.String(), port)) // Set cannot fail for a string flag.
		host, port, err := net.SplitHostPort(listen.String())
		switch {
		case err != nil || port == "0": // Leave the addresses alone. The node validates them and reports what is missing.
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

// knowsItsAddress reports whether a node has a better address to advertise than the machine's address on the default
// route. A coordinator uses its own entry in --peers. A worker that joins with a token uses the local address of its
// connection to the coordinators.
func knowsItsAddress(cmd *cobra.Command) bool {
	if cmd.Name() == "coordinator" {
		return cmd.Flag("peers").Changed
	}
	dir := cmd.Flag("data-dir").Value.String()
	id, _ := join.Load(join.NodeDir(dir)) // Ignore the error: the worker itself reports a damaged identity.
	return dir != "" && id != nil || cmd.Flag("token").Value.String() != "" || cmd.Name() == "join"
}
