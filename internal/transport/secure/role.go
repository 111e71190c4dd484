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

// Role determines what the owner of a certificate may do in the cluster. Each role includes the permissions of all
// lower roles.
type Role int

// These are the roles that a certificate can grant, from least to most privileged.
const (
	View    Role = iota // View may see jobs, machines and models.
	Submit              // Submit may submit jobs, and cancel, resume and delete the user's own jobs.
	Admin               // Admin may change any job, and reconfigure and back up the coordinators.
	Machine             // Machine may act as a coordinator or worker.
)

// Worker is the role of a worker that has joined with a token. It ranks below all other roles, because it includes none
// of their permissions. The operations that workers may perform are allowed individually.
const Worker Role = -1

// Roles returns the names of the roles that users can have.
func Roles() []string { return []string{"view", "submit", "admin"} }

// rolePrefix precedes the role's name in an organizational unit (OU) of a certificate. A certificate without a role
// belongs to a machine, or to a user from before roles were introduced.
const rolePrefix = "lockstep role "

// RoleNamed returns the user role with the given name, or an error if there is no such role.
func RoleNamed(name string) (Role, error) {
	if i := slices.Index(Roles(), name); i >= 0 {
		return Role(i), nil
	}
	return View, fmt.Errorf("unknown role %q: expected one of %s", name, strings.Join(Roles(), ", "))
}

// ParseRole is the inverse of [Role.String]. It returns View for an unknown name.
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

// CertifiedRole returns the role that a certificate grants. A certificate without a role grants Machine. An unknown
// role is treated as View, the least privileged user role.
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

// RoleOf returns the role of the client on a connection that a server has accepted. Without TLS, every client has the
// role Machine and may do everything.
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

// NameOf returns the common name in the client's certificate, or "" if the client presented none.
func NameOf(conn net.Conn) string {
	if c := CertificateOf(conn); c != nil {
		return c.Subject.CommonName
	}
	return ""
}

// CertificateOf returns the certificate that the client presented on a connection, or nil if there is none.
func CertificateOf(conn net.Conn) *x509.Certificate {
	if secured, ok := conn.(*tls.Conn); ok {
		if shown := secured.ConnectionState().PeerCertificates; len(shown) > 0 {
			return shown[0]
		}
	}
	return nil
}

// machinesOnly rejects a TLS connection whose client presents a user's certificate.
func machinesOnly(s tls.ConnectionState) error {
	if len(s.PeerCertificates) > 0 && !slices.Contains([]Role{Machine, Worker}, CertifiedRole(s.PeerCertificates[0])) {
		return errors.New("this is a user's certificate, and users may only connect to coordinators")
	}
	return nil
}

// ForUsers extends a configuration from ServerTLS to also accept the certificates of users. The server must then check
// each caller's role itself.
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
