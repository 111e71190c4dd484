package secure

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"time"
)

const (
	// expiryNotice is how long before its end a certificate should be renewed.
	expiryNotice = 30 * 24 * time.Hour
	// warnInterval is the interval between equal warnings about a certificate.
	warnInterval = 12 * time.Hour
	// checkInterval is the interval in which a process looks whether its files are still in order.
	checkInterval = time.Minute
)

// Unusable is the end of a certificate whose files do not work, for example because only one of them
// was replaced. The process keeps the former certificate, but would not start again.
var Unusable = time.Unix(0, 0)

// Ends returns when the certificate of this process ends, the zero time if it has none, or Unusable.
// It reads the files, which may have been replaced.
func (c Config) Ends() time.Time {
	ends, err := c.ends()
	if err != nil {
		return Unusable
	}
	return ends
}

func (c Config) ends() (time.Time, error) {
	if !c.Enabled() {
		return time.Time{}, nil
	}
	k, err := c.open()
	if err != nil {
		return time.Time{}, err
	}
	return k.cert.Leaf.NotAfter, nil
}

// ReadCertificate reads the first certificate of a file.
func ReadCertificate(path string) (*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s has no certificate", path)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return cert, nil
}

// ExpiryWarning says how soon a certificate ends if it should be renewed now; otherwise it returns "".
func ExpiryWarning(ends, now time.Time) string {
	left := ends.Sub(now)
	switch {
	case ends.IsZero() || left > expiryNotice:
		return ""
	case ends.Equal(Unusable):
		return "cannot be used"
	case left < 0:
		return "ended on " + ends.Format(time.DateOnly)
	}
	return fmt.Sprintf("ends in %d days, on %s", int(left.Hours()/24), ends.Format(time.DateOnly))
}

// Announce calls warn while the certificate of this process should be renewed or its files do not
// work: at once, when the reason changes, and twice a day, until ctx ends.
func (c Config) Announce(ctx context.Context, warn func(problem string)) {
	look := time.NewTicker(checkInterval)
	defer look.Stop()
	var said string
	var at time.Time
	for c.Enabled() {
		if problem := c.problem(time.Now()); problem != said || time.Since(at) >= warnInterval {
			if said, at = problem, time.Now(); problem != "" {
				warn(problem)
			}
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// problem says what is wrong with the certificate and what to do, or returns "".
func (c Config) problem(now time.Time) string {
	ends, err := c.ends()
	if err != nil {
		return fmt.Sprintf("the certificate's files cannot be used, so the former ones count until this process restarts: "+
			"copy --tls-cert and --tls-key together, readable for this process: %v", err)
	}
	if warning := ExpiryWarning(ends, now); warning != "" {
		if cert, err := ReadCertificate(c.Cert); err == nil && Renews(cert) {
			return "the certificate " + warning + ", and no coordinator has renewed it: start them with --authority"
		}
		return "the certificate " + warning + ": create a new one with `lockstep certs` and replace the files; no restart is needed"
	}
	return ""
}

// NotYetValid is part of the error for a certificate that is not valid at this machine's time, and
// CheckClocks is the remedy.
const (
	NotYetValid = "certificate has expired or is not yet valid"
	CheckClocks = "check the clocks of this machine and of the coordinator"
)
