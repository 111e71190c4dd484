package join

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// recordFile is the name of the file that marks a directory of cluster credentials (an [Identity]) as complete. It is
// written last and removed first, so a directory without it holds no usable credentials.
const recordFile = "cluster.json"

// Identity is a worker's or user's membership in a cluster: a directory with its TLS files and the coordinators'
// addresses. It is safe for concurrent use.
type Identity struct {
	dir string

	mu     sync.Mutex // mu guards the fields below. It also serializes the writes to cluster.json.
	record Record
	// spare is the ID of an additional token with which this worker or user could join again. It is reported to the
	// cluster, so that revoking the identity also revokes the token.
	spare string
}

// Record is the content of cluster.json. The Python client reads it too.
type Record struct {
	// Coordinators lists the Aliases, followed by the coordinator addresses that the cluster last reported.
	Coordinators []string `json:"coordinators"`
	// Aliases are coordinator addresses that the user supplied and that the cluster does not advertise, such as a
	// forwarded port.
	Aliases []string `json:"aliases,omitempty"`
	Name    string   `json:"name"`
	Role    string   `json:"role"`
	// TokenID identifies the token that was used to join. It is empty if the certificate was signed directly with the
	// CA's key.
	TokenID string `json:"token_id,omitempty"`
}

// Home returns the path of name in the directory $LOCKSTEP_HOME, by default ~/.lockstep.
func Home(name string) (string, error) {
	return localuser.Home(name)
}

// NodeDir returns the directory in which a node keeps its cluster credentials, given the node's data directory.
func NodeDir(dataDir string) string { return filepath.Join(dataDir, "identity") }

// Load reads the cluster credentials that are saved in a directory. It returns nil if there are none.
func Load(dir string) (*Identity, error) {
	id, path := &Identity{dir: dir}, filepath.Join(dir, recordFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &id.record)
	}
	if err == nil && len(id.record.Coordinators) == 0 {
		err = errors.New("the file lists no coordinators")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; delete it, and join the cluster again", path, err)
	}
	return id, nil
}

// Forget removes the cluster credentials that are saved in a directory.
func Forget(dir string) error {
	files := Files(dir, secure.Config{})
	for _, path := range []string{filepath.Join(dir, recordFile), files.Key, files.Cert, files.CA} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Files returns a copy of a TLS configuration, with its CA, certificate and key paths pointing to the credentials in
// the given directory.
func Files(dir string, base secure.Config) secure.Config {
	files := secure.Files(dir, "cert")
	base.CA, base.Cert, base.Key = files.CA, files.Cert, files.Key
	return base
}

// Security returns a copy of a TLS configuration, with its CA, certificate and key paths pointing to this identity's
// files.
func (id *Identity) Security(base secure.Config) secure.Config { return Files(id.dir, base) }

// Record returns the identity's current name, role and coordinator addresses. The caller must not modify the slices in
// the result.
func (id *Identity) Record() Record {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.record
}

// SetSpareToken sets the ID of a token with which the owner could join again. Renew reports it to the
// cluster, so that revoking the owner revokes that token too.
func (id *Identity) SetSpareToken(tokenID string) {
	id.mu.Lock()
	defer id.mu.Unlock()
	id.spare = tokenID
}

// Check returns an error if the identity's certificate is damaged or expired, which means that its owner must join
// again.
func (id *Identity) Check(now time.Time) error {
	r := id.Record()
	switch ends := id.Security(secure.Config{}).Ends(); {
	case ends.Equal(secure.Unusable):
		return fmt.Errorf("the certificate of %s in %s is damaged or cannot be read: %s", r.Name, id.dir, r.rejoinAdvice(r.Coordinators...))
	case ends.Before(now):
		return fmt.Errorf("the certificate of %s expired on %s, because certificates are renewed only while they are in use: %s",
			r.Name, ends.Format(time.DateOnly), r.rejoinAdvice(r.Coordinators...))
	}
	return nil
}

// rejoinAdvice returns instructions for getting a new certificate, for use in error messages.
func (r Record) rejoinAdvice(addresses ...string) string {
	if r.TokenID == "" {
		return "restart `lockstep up` to get a new one"
	}
	return fmt.Sprintf("get a new token from an administrator (`lockstep token create`), and run `lockstep join %s --token …`", strings.Join(addresses, ","))
}

// Learn saves the coordinator addresses that the cluster has reported. It returns them together with any further
// addresses that the user has supplied (Record.Aliases). If saving fails, the new addresses are still used by this
// process.
func (id *Identity) Learn(members []string) ([]string, error) { return id.learn(members, nil) }

// learn is like Learn, but also takes addresses that the user supplied. It keeps them as aliases if the cluster does
// not advertise them.
func (id *Identity) learn(members, given []string) ([]string, error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	r := id.record.with(members, given)
	if len(members) == 0 || slices.Equal(r.Coordinators, id.record.Coordinators) {
		return id.record.Coordinators, nil
	}
	id.record = r
	return r.Coordinators, id.saveRecord(r)
}

func (r Record) with(members, given []string) Record {
	aliases := slices.Concat(r.Aliases, given)
	slices.Sort(aliases)
	r.Aliases = slices.DeleteFunc(slices.Compact(aliases), func(a string) bool { return slices.Contains(members, a) })
	r.Coordinators = slices.Concat(r.Aliases, members)
	return r
}

func (id *Identity) saveRecord(r Record) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WritePrivate(filepath.Join(id.dir, recordFile), append(text, '\n'))
}

// keyFor returns the private key that is stored in a directory. It generates a new key instead if the directory has
// none, or if the caller asks for a fresh one.
func keyFor(dir string, fresh bool) (*ecdsa.PrivateKey, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	files := Files(dir, secure.Config{})
	// Ignore the error: if the files are missing or damaged, a new key is generated.
	pair, _ := tls.LoadX509KeyPair(files.Cert, files.Key)
	if key, ok := pair.PrivateKey.(*ecdsa.PrivateKey); ok && !fresh {
		return key, nil
	}
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

// create writes all files of an identity to dir.
func create(dir string, r Record, key *ecdsa.PrivateKey, cert, authorities []byte) (*Identity, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	id := &Identity{dir: dir, record: r}
	if err := atomicfile.WritePrivate(id.Security(secure.Config{}).Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); err != nil {
		return nil, err
	}
	if err := id.saveCertificate(cert, authorities); err != nil {
		return nil, err
	}
	return id, id.saveRecord(r)
}

// saveCertificate writes the certificate if it is not empty, and the CA certificates if they are not empty and have
// changed. The private key stays the same, so a running process never sees a certificate that does not match its key.
func (id *Identity) saveCertificate(cert, authorities []byte) error {
	files := id.Security(secure.Config{})
	if old, _ := os.ReadFile(files.CA); len(authorities) > 0 && !bytes.Equal(old, authorities) {
		if err := atomicfile.WritePrivate(files.CA, authorities); err != nil {
			return err
		}
	}
	if len(cert) == 0 {
		return nil
	}
	return atomicfile.WritePrivate(files.Cert, cert)
}

// Issue creates or renews an identity in dir without a token, by signing a certificate directly with the CA in
// authorityDir. It ignores the subject's Key, and uses the key in dir or a new one. aliases are additional coordinator
// addresses (see [Record.Aliases]).
func Issue(dir, authorityDir string, s secure.Subject, coordinators []string, now time.Time, aliases ...string) (*Identity, error) {
	authority, err := secure.OpenAuthority(authorityDir)
	if err != nil {
		return nil, err
	}
	authorities, err := os.ReadFile(secure.Files(authorityDir, "").CA)
	if err != nil {
		return nil, err
	}
	key, err := keyFor(dir, false)
	if err != nil {
		return nil, err
	}
	s.Key = key.Public()
	cert, err := authority.Sign(s, now, now)
	if err != nil {
		return nil, err
	}
	return create(dir, Record{Name: s.Name, Role: s.Role.String()}.with(coordinators, aliases), key, secure.EncodeCertificate(cert), authorities)
}
