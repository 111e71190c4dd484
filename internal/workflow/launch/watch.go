package launch

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
)

// access describes how the user reaches the cluster from outside the command, with a browser or from a second terminal.
type access struct {
	dir     string // dir holds the credentials. It is deleted when the launch ends.
	address string // address is the coordinator's host:port, as other machines reach it.
}

func (a access) configFile() string { return filepath.Join(a.dir, "config.yaml") }

// tokenFile returns the file with the token for the web UI. The coordinator creates it.
func (a access) tokenFile() string {
	return cmp.Or(os.Getenv(config.Env("page-token")), filepath.Join(a.dir, "token"))
}

// grantAccess writes the credentials for a second terminal. They go into the state folder, which a login node can
// usually read. If the file system there ignores permissions, they stay on this machine instead.
func (f *first) grantAccess(address string) error {
	parent := f.state.path
	if info, err := os.Stat(parent); err != nil || othersCanRead(info) {
		parent = f.scratch.path
	}
	f.access = access{dir: filepath.Join(parent, "access"), address: address}
	if err := os.Mkdir(f.access.dir, 0o700); err != nil {
		return err
	}

	security, err := certify(f.access.dir, f.shared.Secret)
	if err != nil {
		return err
	}
	settings := fmt.Appendf(nil, "coordinators: %q\ntls-ca: %q\ntls-cert: %q\ntls-key: %q\n", address, security.CA, security.Cert, security.Key)
	return os.WriteFile(f.access.configFile(), settings, 0o600)
}

// advice tells the user how to watch the jobs. It names the token's file and not the token, because others can often
// read the log of a batch job.
func (a access) advice() string {
	return fmt.Sprintf("the web UI is at https://%s, and its token is in %s\n"+
		"  in a second terminal, `lockstep jobs --config %s` lists the jobs; `lockstep watch JOB` takes the same flag",
		a.address, a.tokenFile(), remedy.ShellWord(a.configFile()))
}
