package runscmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// source holds the runs that a command reads. The runs of a cluster are a temporary copy.
type source struct {
	runs.Store
	cluster bool
}

// String returns where the runs are, for messages.
func (s source) String() string {
	if s.cluster {
		return "the cluster"
	}
	return s.Dir
}

// reading completes a command that reads runs, either from this machine or from a cluster. The function want returns
// which runs and files the command needs from a cluster, and run does the command's work.
func (k *runsFlags) reading(cmd *cobra.Command, want func(args []string) *pb.RunsRequest, run func(cmd *cobra.Command, s source, args []string) error) *cobra.Command {
	cliflag.Session(&k.session, cmd.Flags())
	flag := cmd.Flags().Lookup("coordinators")
	flag.Usage, flag.DefValue = `read the runs of the cluster with these coordinators, host:port, or "joined" for that of lockstep join`, "[]"
	k.session.Joined.Addressed = func() bool { return true } // Without the flag, the runs are those of this machine.

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		flags := cmd.Flags()
		if config.OnCommandLine(flags, "coordinators") && config.OnCommandLine(flags, "runs") {
			return usererr.Usage(errors.New("--runs and --coordinators cannot be combined: use --runs to read a local folder, or --coordinators to read a cluster's runs"))
		}
		if !k.onCluster(cmd, args) {
			s, err := k.store()
			if err != nil {
				return err
			}
			err = run(cmd, source{Store: s}, args)
			if err != nil && len(args) > 0 && !k.hasLocal(args) {
				return usererr.Hint(err, "for the runs of a cluster, add -c HOST:PORT, or -c joined for the cluster that you have joined")
			}
			return err
		}

		dir, err := os.MkdirTemp("", "lockstep-runs-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		s, err := k.fetch(cmd.Context(), want(args), dir)
		if err != nil {
			return err
		}
		return run(cmd, source{Store: s, cluster: true}, args)
	}
	return cmd
}

// onCluster reports whether a command should read the runs of a cluster.
//
// Users set LOCKSTEP_COORDINATORS once for all commands, and `lockstep run` sets it for its program. A cluster that only
// the environment or a configuration file names must therefore not hide local runs. It is read only if the command
// would find nothing on this machine.
func (k *runsFlags) onCluster(cmd *cobra.Command, ids []string) bool {
	flags, addresses := cmd.Flags(), strings.Join(k.session.Coordinators, ",")
	if config.OnCommandLine(flags, "coordinators") {
		return addresses != ""
	}
	// For `lockstep train` and `lockstep up`, LOCKSTEP_COORDINATORS may be a number of coordinators.
	_, notCount := strconv.Atoi(addresses)
	if !flags.Changed("coordinators") || addresses == "" || notCount == nil || config.OnCommandLine(flags, "runs") {
		return false
	}

	// To a script that reads a list as JSON or CSV, an empty list is an answer too.
	asCSV, _ := flags.GetBool("csv") // Ignore the error: only the command that lists runs has this flag.
	listsForScript := cmd.HasSubCommands() && (k.asJSON || asCSV)
	if !listsForScript && !k.hasLocal(ids) {
		return true
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "lockstep: reading the runs of this machine; add -c %s for those of the cluster\n", addresses)
	return false
}

// hasLocal reports whether this machine has all of the given runs or, if none is given, any run.
func (k *runsFlags) hasLocal(ids []string) bool {
	local, err := k.store()
	if err != nil {
		return false
	}
	if len(ids) == 0 {
		all, err := runs.NewIndex(local).List()
		return err != nil || len(all.Rows) > 0 // Let the command report a folder that cannot be read.
	}
	return !slices.ContainsFunc(ids, func(id string) bool {
		_, err := local.Find(id)
		return err != nil
	})
}

// fetch copies runs from the cluster to a new folder in dir.
func (k *runsFlags) fetch(ctx context.Context, r *pb.RunsRequest, dir string) (s runs.Store, err error) {
	attempts := 0
	err = k.session.Follow(ctx, func(ctx context.Context, c *client.Client) error {
		return c.Runs(ctx, r, func() func(*pb.RunsResponse) error {
			attempts++
			s.Dir = filepath.Join(dir, strconv.Itoa(attempts))
			return s.Receive
		})
	})
	if err != nil {
		return s, fmt.Errorf("runs: %w", err)
	}
	return s, nil
}

// details requests the named runs with their job files and metrics.
func details(ids []string) *pb.RunsRequest { return &pb.RunsRequest{Ids: ids, Details: true} }
