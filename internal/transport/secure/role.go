package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// Role says what the owner of a certificate may do in the cluster. Each role includes those before it.
type Role int

// The roles.
const (
	View    Role = iota // see jobs, machines and models
	Submit              // submit jobs; cancel, resume and delete their own
	Admin               // change all jobs; change and back up the group of coordinators
	Machine             // act as a coordinator or worker
)

// Worker is the role of a worker that has joined with a token. It stands below all others, because it
// includes none of them: what workers may do is listed by name.
const Worker Role = -1

// Roles returns the names of the roles that users can have.
func Roles() []string { return []string{"view", "submit", "admin"} }

// rolePrefix marks the role in the subject of a certificate, as the organizational unit. Certificates
// without it are those of machines, and of users from before there were roles.
const rolePrefix = "lockstep role "

// RoleNamed returns the role of users with this name.
func RoleNamed(name string) (Role, error) {
	if i := slices.Index(Roles(), name); i >= 0 {
		return Role(i), nil
	}
	return View, fmt.Errorf("role %q: expected one of %s", name, strings.Join(Roles(), ", "))
}

// ParseRole is the inverse of String. A role that this build does not know is taken as View.
func ParseRole(name string) Role {
	for r := Worker; r <= Machine; r++ {
		if r.String() == name {
			return r
		}
	}
	return View
}

// String returns the name of the role.
func (r Role) String() string {
	switch r {
	case Machine:
		return "machine"
	case Worker:
		return "worker"
	}
	return Roles()[r]
}

// CertifiedRole returns the role of a certificate's owner. One that this build does not know allows least.
func CertifiedRole(c *x509.Certificate) Role {
	for _, unit := range c.Subject.OrganizationalUnit {
		if name, ok := strings.CutPrefix(unit, rolePrefix); ok {
			if role := ParseRole(name); role != Machine {
				return role
			}
			return View
		}
	}
	return Machine
}

// RoleIn returns the role that a certificate file gives to its owner.
func RoleIn(path string) (Role, error) {
	cert, err := ReadCertificate(path)
	if err != nil {
		return View, err
	}
	return CertifiedRole(cert), nil
}

// RoleOf returns the role of the other side of a server's connection. In plain mode everybody
// may do everything.
func RoleOf(conn net.Conn) Role {
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return Machine
	}
	if shown := secured.ConnectionState().PeerCertificates; len(shown) > 0 {
		return CertifiedRole(shown[0])
	}
	return View
}

// NameOf returns the name in the certificate of the other side of a server's connection, or "".
func NameOf(conn net.Conn) string {
	if c := CertificateOf(conn); c != nil {
		return c.Subject.CommonName
	}
	return ""
}

// CertificateOf returns the certificate of the other side of a server's connection, or nil.
func CertificateOf(conn net.Conn) *x509.Certificate {
	if secured, ok := conn.(*tls.Conn); ok {
		if shown := secured.ConnectionState().PeerCertificates; len(shown) > 0 {
			return shown[0]
		}
	}
	return nil
}

// machinesOnly refuses the certificates of users.
func machinesOnly(s tls.ConnectionState) error {
	if len(s.PeerCertificates) > 0 && !slices.Contains([]Role{Machine, Worker}, CertifiedRole(s.PeerCertificates[0])) {
		return errors.New("this certificate is for users, who call the coordinators")
	}
	return nil
}

// ForUsers returns the configuration of ServerTLS for a server that users may call, too. It must
// ask for their roles.
func ForUsers(conf *tls.Config) *tls.Config {
	if conf == nil {
		return nil
	}
	users := conf.Clone()
	users.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		conf, err := conf.GetConfigForClient(hello)
		if err == nil {
			conf.VerifyConnection = nil
		}
		return conf, err
	}
	return users
}
