package shm

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestOffers: the memory of an offer is that of the receiver, and what is no offer of
// a ring is refused.
func TestOffers(t *testing.T) {
	ours, offer, withdraw, err := Offer()
	if err != nil {
		t.Skipf("no shared memory here: %v", err)
	}
	defer ours.Close()
	defer withdraw()
	theirs, err := Accept(offer)
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	payload := []byte(strings.Repeat("gradient", 1000))
	slot, _, err := ours.Send(header(uint32(len(payload))), payload)
	if err != nil {
		t.Fatal(err)
	}
	_, at, ok, err := theirs.Receive()
	if got := theirs.Slot(at); !ok || err != nil || string(got[:len(payload)]) != string(payload) {
		t.Error("the receiver does not see what was placed")
	}
	theirs.Release(at)
	if again := ours.place(payload); again != slot {
		t.Errorf("slot %d was released, but %d is taken", slot, again)
	}

	file, err := os.CreateTemp(t.TempDir(), "other")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	parts := strings.Split(offer, "/")
	for _, bad := range []string{
		"", "/", "1/2", "x/y/z", "1/seven/00", "-1/-1/00", offer + "00", // not written by us
		parts[0] + "/" + parts[1] + "/" + strings.Repeat("0", 2*secretSize), // another secret
		fmt.Sprintf("%s/%d/%s", parts[0], file.Fd(), parts[2]),              // no memory of a ring
	} {
		if m, err := Accept(bad); err == nil {
			m.Close()
			t.Errorf("offer %q is accepted", bad)
		}
	}
}

// The ring falls back to TCP after an error of Offer.
func TestOfferFailsIfMemoryCannotBeReserved(t *testing.T) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: regionSize - 1, Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit)
	if _, _, _, err := Offer(); !errors.Is(err, syscall.EFBIG) {
		t.Errorf("got %v, want %v", err, syscall.EFBIG)
	}
}
