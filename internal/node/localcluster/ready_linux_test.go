package localcluster

import (
	"strings"
	"testing"
	"time"
)

func TestStartWaitsForBusyProcesses(t *testing.T) {
	t.Setenv(role, "slow")
	conf := config(0)
	conf.IdleTimeout = 500 * time.Millisecond
	c, err := Start(t.Context(), conf)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Stop(); err != nil {
		t.Error(err)
	}
}

func TestStartGivesUpOnIdleProcesses(t *testing.T) {
	t.Setenv(role, "stubborn")
	conf := config(0)
	conf.IdleTimeout, conf.StopGrace = 50*time.Millisecond, time.Millisecond
	_, err := Start(t.Context(), conf)
	if err == nil || !strings.Contains(err.Error(), "idle for 50ms") {
		t.Fatalf("error %v", err)
	}
	if text := err.Error(); strings.Contains(text, "cluster") || strings.Contains(text, "quorum") {
		t.Errorf("the error speaks of a cluster that the user never started: %v", err)
	}
}
