package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/connection/address"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file lets `lockstep up` find its cluster again after the machine's name or address has changed.

// reclaim finds the folder of this machine's cluster again after the host name has changed. It searches the home
// directory for a stopped cluster whose coordinator had this machine's address and the port given by --listen. It then
// takes over that cluster's folder.
func (u *upCommand) reclaim() error {
	if u.config.Dir != "" {
		return nil
	}
	h, err := home.Open()
	if err != nil {
		return err
	}
	listen := address.WithPort(u.listen, strconv.Itoa(connect.BasePort))
	_, port, _ := net.SplitHostPort(listen) // Ignore the error, because findAddresses reports a malformed address later.
	return h.Reclaim(home.Cluster, func(dir string) bool {
		m, _ := readMember(dir) // Ignore the error. A damaged file yields no address, so its folder does not match.
		known := m.address(dir)
		same := known == address.WithPort(cmp.Or(u.advertise, listen), port) || address.IsOwn(known) && strings.HasSuffix(known, ":"+port)
		// Every machine has a loopback address, so a match on it does not identify this machine.
		if !same || secure.Loopback(known) {
			return false
		}
		lock, err := lockDir(dir)
		return err == nil && lock.Close() == nil
	})
}

// locateGroup updates the addresses that a restarting coordinator has saved for the members of its Raft group. It
// records the coordinator's own current address. With --join, it also fetches the other members' addresses from a
// running coordinator, which works even without a quorum.
func (u *upCommand) locateGroup(ctx context.Context, m *member) error {
	if u.join != "" && !m.Waiting {
		switch peers, err := u.askAddresses(ctx, *m); {
		case err == nil:
			m.Peers = peers
		case len(m.Peers) == 0:
			return usererr.Usage(fmt.Errorf("cannot join a cluster, because the directory %s already holds a cluster of its own (%w). "+
				"Give another --dir, or leave out --join to start the existing cluster", u.config.Dir, err))
		default:
			fmt.Fprintf(u.info, "lockstep: warning: --join %v; using the saved addresses of the coordinators instead\n", err)
		}
	}
	if len(m.Peers) > 0 {
		m.Peers[m.ID] = u.advertise
	}
	return nil
}

// askAddresses returns the addresses of all coordinators in the member's group. It asks each address in --join in turn,
// until a coordinator of the same group answers.
func (u *upCommand) askAddresses(ctx context.Context, m member) (map[string]string, error) {
	options, err := secure.DialOptions(join.Files(join.NodeDir(filepath.Join(u.config.Dir, m.ID)), secure.Config{}))
	if err != nil {
		return nil, err
	}
	for at := range strings.SplitSeq(u.join, ",") {
		state, failure := stateAt(ctx, at, options)
		switch {
		case failure != nil:
			err = fmt.Errorf("%s does not answer: %s", at, status.Convert(failure).Message())
		case state.Id == m.ID:
			err = fmt.Errorf("%s answers as coordinator %s, which is this coordinator's own name", at, m.ID)
		case state.Addresses[m.ID] == "" || state.ClusterId != m.Cluster && (m.Cluster != "" || len(m.Peers) == 0):
			err = fmt.Errorf("%s is not in the same cluster as this coordinator, %s", at, m.ID)
		default:
			return state.Addresses, nil
		}
	}
	return nil, err
}

func stateAt(ctx context.Context, at string, options []grpc.DialOption) (*pb.StateResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.AnswerPatience)
	defer cancel()
	conn, err := grpc.NewClient(at, options...)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	// Wait for the connection, because the coordinator may still be starting.
	return pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{}, grpc.WaitForReady(true))
}
