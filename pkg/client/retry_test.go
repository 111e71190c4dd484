package client

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestARefusedCertificateIsRetriedForThePatience(t *testing.T) {
	for _, patience := range []time.Duration{0, time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New(Config{Coordinators: []string{"never-dialed:1"}, Patience: patience, ReconnectTimeout: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			began := time.Now()
			err = c.follow(t.Context(), "a-1", func(context.Context, *grpc.ClientConn) (bool, error) {
				return false, status.Error(codes.Unavailable, "remote error: tls: bad certificate")
			})
			if took := time.Since(began).Round(time.Second); !errors.Is(err, ErrUnreachable) || took != cmp.Or(patience, defaultPatience) {
				t.Errorf("with the patience %s, after %s: %v", patience, took, err)
			}
		})
	}
}

func TestOnlyAnExplicitTimeoutWaitsForAClusterThatNeverAnswered(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{0: defaultPatience, time.Minute: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New(Config{Coordinators: []string{"never-dialed:1"}, ReconnectTimeout: limit})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			began := time.Now()
			err = c.follow(t.Context(), "a-1", func(context.Context, *grpc.ClientConn) (bool, error) {
				return false, status.Error(codes.Unavailable, "connection refused")
			})
			if took := time.Since(began).Round(time.Second); !errors.Is(err, ErrUnreachable) || took != want {
				t.Errorf("with the limit %s, after %s: %v", limit, took, err)
			}
		})
	}
}
