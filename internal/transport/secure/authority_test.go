package secure

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"testing"
	"time"
)

// A renewal does not escape a revocation, even at a coordinator that has not heard of it.
func TestRenewalAndRevocation(t *testing.T) {
	dir, other, joined := t.TempDir(), t.TempDir(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(err, GenerateCA(dir, joined), GenerateCA(other, joined)); err != nil {
		t.Fatal(err)
	}
	a, err := OpenAuthority(dir)
	successor, err2 := OpenAuthority(other)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	first, err := a.Sign(Subject{Name: "anna", Role: Submit, Key: key.Public()}, joined, joined)
	if err != nil {
		t.Fatal(err)
	}
	now := joined.AddDate(0, 0, 31)
	if a.Due(first, joined.AddDate(0, 0, 29)) || !a.Due(first, now) || !successor.Due(first, joined) {
		t.Error("a certificate is due after 30 days, and at once if the authority has changed")
	}
	revocation := Revocation{Name: "anna", At: joined.Add(time.Hour + time.Millisecond)}
	if _, err := a.Renew(first, []Revocation{revocation}, now); !errors.Is(err, ErrRevoked) {
		t.Errorf("a revoked certificate renews: %v", err)
	}
	second, err := a.Renew(first, nil, now)
	if err != nil || !revocation.Covers(second) || a.Due(second, now) || CertifiedRole(second) != Submit || !key.PublicKey.Equal(second.PublicKey) {
		t.Errorf("the successor escapes the revocation, or is not like the first: %v", err)
	}
	keeping, later := revocation, Revocation{Name: "anna", At: revocation.At.Add(time.Second)}
	keeping.KeepSerial = Serial(first)
	if kept, err := a.Renew(first, []Revocation{keeping}, now); err != nil || keeping.Covers(kept) || !later.Covers(kept) {
		t.Errorf("the successor of a certificate that was kept must last until the next revocation: %v", err)
	}
}
