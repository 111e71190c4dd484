package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Without TLS, a node on loopback can be reached by every user of its machine. Two users who start nodes without flags
// would thus end up in one cluster. Such nodes are therefore private: they serve only the user who started them.

// privateMarker is a file in the data directory of a coordinator that is private by default. Directories from before
// release 0.11 lack it. They stay open, because several users may be sharing them on purpose.
const privateMarker = "private"

// PrivateByDefault reports whether the coordinator with the given data directory should be private unless its flags say
// otherwise. It creates and marks the directory if it is new.
func PrivateByDefault(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("data directory: %w", err)
	}
	if len(entries) > 0 {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == privateMarker }) && localuser.Supported(), nil
	}

	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = os.WriteFile(filepath.Join(dir, privateMarker), nil, 0o600)
	}
	if err != nil {
		return false, fmt.Errorf("data directory: %w", err)
	}
	return localuser.Supported(), nil
}

// choosesAccess reports whether the flags say anything about who reaches the node, so that it must not become private
// by default.
func choosesAccess(flags *pflag.FlagSet) bool {
	return slices.ContainsFunc([]string{"private", "listen", "advertise", "coordinators", "authority", "tls-cert"}, flags.Changed)
}

// listenIfPrivate returns the listener of a private node. For any other node it returns nil, which makes the node open
// its port itself, and it logs a warning if that port has no TLS.
func (c *common) listenIfPrivate(log *zap.Logger, address string, security secure.Config) (net.Listener, error) {
	switch {
	case !c.private:
		if warning := secure.Exposure(security, address); warning != "" {
			log.Warn(warning)
		}
		return nil, nil
	case !secure.Loopback(address):
		return nil, fmt.Errorf("--private keeps other machines out, but --listen %s is not a loopback address: leave out one of them", address)
	case !localuser.Supported():
		return nil, errors.New("--private needs Linux, which reveals the user of a connection; use TLS instead, as `lockstep up --listen` does")
	}

	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, cmp.Or(localuser.PortError(address), fmt.Errorf("%w; is one of your nodes running there already?", err))
	}
	log.Info("serving only this user; --listen shares the node with others")
	return localuser.Private(l), nil
}
