package jobjson

import (
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Nodes holds the machines of a cluster.
type Nodes struct {
	Coordinators []Coordinator `json:"coordinators"`
	Workers      []Worker      `json:"workers"`
	// ClusterID is empty for releases before 0.6.
	ClusterID string `json:"cluster_id,omitempty"`
	// JobsWithoutModel has the succeeded jobs of whose model no coordinator has an intact copy.
	JobsWithoutModel []string `json:"jobs_without_model,omitempty"`
	// Upgrade is nil unless the nodes have different releases.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
}

// Coordinator holds one coordinator.
type Coordinator struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Leader  bool   `json:"leader"`
	Alive   bool   `json:"alive"`
	// CertificateEnds is when the certificate ends, if there is one.
	CertificateEnds *time.Time `json:"certificate_ends,omitempty"`
	// Trouble says why it takes no part in the group although it answers, or "".
	Trouble string `json:"trouble,omitempty"`
	Version string `json:"version,omitempty"`
	Disk    *Disk  `json:"disk,omitempty"`
	// StoreAvailable is the bytes that still fit into its blob store.
	StoreAvailable int64 `json:"store_available_bytes"`
	// Backlog is nil unless it has yet to copy files from the others.
	Backlog *Backlog `json:"backlog,omitempty"`
}

// Backlog is the view of a pb.Backlog.
type Backlog struct {
	Files   int64    `json:"files"`
	Bytes   int64    `json:"bytes"`
	Names   []string `json:"names"`
	Problem string   `json:"problem,omitempty"`
}

// Worker holds one worker.
type Worker struct {
	ID       string     `json:"id"`
	Address  string     `json:"address"`
	Alive    bool       `json:"alive"`
	Faulty   bool       `json:"faulty,omitempty"`
	Job      string     `json:"job,omitempty"`
	ISA      string     `json:"isa"`
	Threads  int32      `json:"threads"`
	Version  string     `json:"version"`
	LastSeen *time.Time `json:"last_seen,omitempty"`
	// CertificateEnds is when the certificate ends, if there is one.
	CertificateEnds *time.Time `json:"certificate_ends,omitempty"`
	Lanes           []int32    `json:"lanes,omitempty"`
	MemoryLimit     int64      `json:"memory_limit_bytes,omitempty"`
	Load            *Load      `json:"load,omitempty"`
	// Unreachable says why the worker cannot be reached at its address, so that it trains over outbound connections.
	Unreachable string   `json:"unreachable,omitempty"`
	Disk        *Disk    `json:"disk,omitempty"`
	Labels      []string `json:"labels,omitempty"`
	// Drained means that it is out of service, and Draining that it still has a job or the only copy of a checkpoint.
	Drained  bool `json:"drained,omitempty"`
	Draining bool `json:"draining,omitempty"`
	Revoked  bool `json:"revoked,omitempty"`
	// Incompatible says why the leader refuses its version.
	Incompatible string `json:"incompatible,omitempty"`
	// Stopped means that it is not alive because it was told to stop.
	Stopped bool `json:"stopped,omitempty"`
}

// Load says what a worker does. Times and rates are means over its last steps.
type Load struct {
	RecordsPerSecond float64 `json:"records_per_second"`
	MemoryBytes      int64   `json:"memory_bytes"`
	// StepSeconds is the time of a step by phase: data, forward, backward, waiting, …
	StepSeconds map[string]float64 `json:"step_seconds,omitempty"`
	// RingBytesPerSecond is what it sends to the next worker of the ring.
	RingBytesPerSecond float64 `json:"ring_bytes_per_second"`
	// AvailableMemoryBytes is what it uses or could get now, beside other programs; 0 if it is unknown.
	AvailableMemoryBytes int64 `json:"available_memory_bytes,omitempty"`
}

// Disk describes the file system of a node's data directory.
type Disk struct {
	FreeBytes  int64 `json:"free_bytes"`
	TotalBytes int64 `json:"total_bytes"`
}

// NodesOf returns the view of the nodes.
func NodesOf(r *pb.NodesResponse) Nodes {
	v := Nodes{Coordinators: []Coordinator{}, Workers: []Worker{}, ClusterID: r.GetClusterId(), JobsWithoutModel: r.GetJobsWithoutModel(), Upgrade: UpgradeOf(r)}
	for _, c := range r.GetCoordinators() {
		v.Coordinators = append(v.Coordinators, Coordinator{
			c.GetId(), c.GetAddress(), c.GetLeader(), c.GetAlive(), TimeOf(c.GetCertificateEnds()), c.GetTrouble(), c.GetVersion(), diskOf(c.GetDisk()), c.GetStoreAvailableBytes(),
			backlogOf(c.GetBacklog()),
		})
	}
	for _, w := range r.GetWorkers() {
		v.Workers = append(v.Workers, Worker{
			w.GetId(), w.GetAddress(), w.GetAlive(), w.GetFaulty(), w.GetJobId(), w.GetIsa(), w.GetThreads(), w.GetVersion(), TimeOf(w.GetLastSeen()), TimeOf(w.GetCertificateEnds()),
			w.GetLanes(), w.GetMemoryLimitBytes(), loadOf(w.GetLoad()), w.GetUnreachable(), diskOf(w.GetLoad().GetDisk()), w.GetLabels(), w.GetDrained(), w.GetDraining(), w.GetRevoked(),
			w.GetIncompatible(), w.GetStopped(),
		})
	}
	return v
}

func backlogOf(b *pb.Backlog) *Backlog {
	if b == nil {
		return nil
	}
	return &Backlog{b.Files, b.Bytes, b.Names, b.Problem}
}

func loadOf(l *pb.Load) *Load {
	if l == nil {
		return nil
	}
	return &Load{l.GetRecordsPerSecond(), l.GetMemoryBytes(), l.GetStepSeconds(), l.GetRingBytesPerSecond(), l.GetAvailableMemoryBytes()}
}

func diskOf(d *pb.Disk) *Disk {
	if d.GetTotalBytes() == 0 {
		return nil
	}
	return &Disk{d.GetFreeBytes(), d.GetTotalBytes()}
}
