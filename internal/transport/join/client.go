package join

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
	"unicode"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// callTimeout is the timeout for one RPC. It allows for a coordinator waiting up to seven seconds for a leader to
	// be elected.
	callTimeout = 10 * time.Second
	// stagger is the delay before the next coordinator is called in parallel with the previous ones.
	stagger = 250 * time.Millisecond
)

// ErrUnreachable means that no coordinator could answer: try again later.
var ErrUnreachable = errors.New("no coordinator answers")

// ErrRefused means that the cluster no longer accepts the certificate: join again, with a new key.
var ErrRefused = errors.New("the cluster refuses the certificate")

// ErrOtherCluster is returned together with ErrUnreachable if all coordinators belong to a different cluster that uses
// the same certificate authority. Either wait until a backup of the original cluster has been restored on them, or join
// the new cluster with a token. The coordinators' refusal begins with the text of this error.
var ErrOtherCluster = errors.New("another cluster answers")

// Request describes how to join a cluster.
type Request struct {
	// Dir is the directory in which the new certificate, its key and the coordinator addresses (the [Identity]) are
	// saved. Any existing identity there is replaced.
	Dir string
	// Coordinators lists host:port of one or more coordinators.
	Coordinators []string
	Token        Token
	// Name is the preferred name of a worker. If the name is taken, the cluster adds a number to it.
	Name string
	// KeepKey reuses the private key in Dir, which lets a worker keep its name.
	KeepKey bool
	// Way holds the connection settings, such as the proxy. Its certificate files are ignored.
	Way secure.Config
	// Retry is called after each ErrUnreachable, and reports whether to try again. If Retry is nil, Join does not
	// retry.
	Retry func(error) bool
}

// Join joins a cluster with a token, and saves the resulting certificate, key and coordinator addresses in r.Dir. If
// the cluster refuses the token, the directory's contents are unchanged.
func Join(ctx context.Context, r Request) (*Identity, error) {
	key, err := keyFor(r.Dir, !r.KeepKey)
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	request := &pb.JoinRequest{TokenId: r.Token.ID, Secret: r.Token.secret, Worker: r.Token.Worker, Name: r.Name, PublicKey: public}
	for {
		got, err := callAny(ctx, r.Coordinators, func(ctx context.Context, address string) (*pb.Credentials, error) {
			return r.call(ctx, address, request)
		})
		if errors.Is(err, ErrUnreachable) && r.Retry != nil && r.Retry(err) {
			if err := ctxtime.Sleep(ctx, time.Second); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			return nil, err
		}
		certs := secure.Certificates(got.Certificate)
		if len(certs) == 0 || !key.PublicKey.Equal(certs[0].PublicKey) {
			return nil, errors.New("the coordinator answered the request to join without a certificate for this machine: install the same build of lockstep on all machines")
		}
		record := Record{Name: certs[0].Subject.CommonName, Role: secure.CertifiedRole(certs[0]).String(), TokenID: r.Token.ID}
		return create(r.Dir, record.with(got.Coordinators, r.Coordinators), key, got.Certificate, got.Authorities)
	}
}

// call sends the join request to one coordinator. The token's secret is sent only after the TLS handshake has
// authenticated the coordinator.
func (r Request) call(ctx context.Context, address string, request *pb.JoinRequest) (*pb.Credentials, error) {
	host, _, _ := net.SplitHostPort(address) // This cannot fail, because callAny has validated the address.
	creds := watchHandshakes(credentials.NewTLS(secure.JoinTLS(r.Token.Authority, host)))
	conn, err := grpc.NewClient(address, r.Way.DialWith(creds)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	got, err := pb.NewAdmissionClient(conn).Join(ctx, request)
	if err == nil {
		return got, nil
	}

	cause := creds.failure()
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](cause)
	switch {
	case errors.As(cause, new(x509.HostnameError)):
		return nil, fmt.Errorf("%w. Connect with a host name that the certificate lists, or start the coordinator with this name in "+
			"--advertise (or in --http-hosts of the coordinator daemon)", cause)
	case isInvalid && invalid.Reason == x509.Expired:
		return nil, fmt.Errorf("%w: %s", cause, secure.CheckClocks)
	case errors.As(cause, new(secure.UntrustedError)):
		return nil, cause
	case errors.As(cause, new(tls.RecordHeaderError)):
		return nil, errors.New("the cluster does not use TLS, so nobody can join it with a token: start the cluster with `lockstep up --listen`")
	}
	return nil, err
}

// Renew fetches the current coordinator addresses and CA certificates from the cluster, and a new certificate if
// renewal is due. If addresses are given, Renew calls only those addresses and remembers them.
func (id *Identity) Renew(ctx context.Context, way secure.Config, given ...string) (renewed bool, err error) {
	security := id.Security(way)
	own, err := secure.ClientCredentials(security)
	if err != nil {
		return false, err
	}
	id.mu.Lock()
	r, request := id.record, &pb.RenewRequest{TokenId: id.record.TokenID, SpareTokenId: id.spare}
	id.mu.Unlock()
	addresses := given
	if len(given) == 0 {
		addresses = r.Coordinators
	}
	got, err := callAny(ctx, addresses, func(ctx context.Context, address string) (*pb.Credentials, error) {
		creds := watchHandshakes(own)
		conn, err := grpc.NewClient(address, security.DialWith(creds)...)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		got, err := pb.NewRenewalClient(conn).Renew(ctx, request)
		switch {
		case err == nil:
		case status.Code(err) == codes.Unauthenticated || refusal.OfTLS(err) == refusal.BadCertificate:
			return nil, fmt.Errorf("%w of %s, which was revoked: %s", ErrRefused, r.Name, r.rejoinAdvice(address))
		case errors.As(creds.failure(), new(x509.UnknownAuthorityError)):
			return nil, fmt.Errorf("%w of %s, which is from another cluster: %s", ErrRefused, r.Name, r.rejoinAdvice(address))
		}
		return got, err
	})
	if err != nil {
		return false, err
	}
	if err := id.saveCertificate(got.Certificate, got.Authorities); err != nil {
		return false, err
	}
	_, err = id.learn(got.Coordinators, given)
	return len(got.Certificate) > 0, err
}

// callAny calls the coordinators and returns the first successful response. The calls overlap, because a call to a
// machine that is powered off takes a long time to fail.
//
// If a coordinator rejects the request, callAny returns that error immediately. If all calls fail in other ways, it
// returns the first specific error, such as an untrusted certificate, or ErrUnreachable if there is none.
func callAny(ctx context.Context, addresses []string, call func(context.Context, string) (*pb.Credentials, error)) (*pb.Credentials, error) {
	if err := CheckAddresses(addresses); err != nil {
		return nil, err
	}
	type result struct {
		address string
		got     *pb.Credentials
		err     error
	}
	results := make(chan result, len(addresses))
	var calls sync.WaitGroup
	defer calls.Wait()
	calling, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for i, address := range addresses {
		calls.Go(func() {
			r := result{address: address}
			if r.err = ctxtime.Sleep(calling, time.Duration(i)*stagger); r.err == nil {
				r.got, r.err = call(calling, address)
			}
			results <- r
		})
	}
	var specific error
	var silent, foreign []string
	for range addresses {
		r := <-results
		switch s, answered := status.FromError(r.err); {
		case r.err == nil:
			return r.got, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case s.Code() == codes.Unavailable || calling.Err() != nil:
			silent = append(silent, r.address+": "+s.Message())
			if rest, ok := refusal.IsOtherCluster(r.err); ok {
				foreign = append(foreign, r.address+": "+rest)
			}
		case answered: // A coordinator rejected the request, and the others would reject it too.
			return nil, errors.New(s.Message())
		case specific == nil:
			specific = fmt.Errorf("%s: %w", r.address, r.err)
		}
	}
	if specific != nil {
		return nil, specific
	}
	if len(foreign) == len(addresses) {
		return nil, fmt.Errorf("%w: %w: %s", ErrUnreachable, ErrOtherCluster, strings.Join(foreign, "; "))
	}
	return nil, fmt.Errorf("%w: %s", ErrUnreachable, strings.Join(silent, "; "))
}

// CheckAddresses returns an error if the list is empty or if any address is not an ASCII host:port.
func CheckAddresses(addresses []string) error {
	if len(addresses) == 0 {
		return errors.New("the coordinator's address is missing: give host:port, such as 10.0.0.1:7400")
	}
	for _, a := range addresses {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return fmt.Errorf("coordinator address %q: expected host:port, such as 10.0.0.1:7400", Redact(a))
		}
		if strings.ContainsFunc(a, func(r rune) bool { return r > unicode.MaxASCII }) {
			return fmt.Errorf("coordinator address %q: DNS and TLS allow only ASCII names: give the machine's IP address", Redact(a))
		}
	}
	return nil
}
