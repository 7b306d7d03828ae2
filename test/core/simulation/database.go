package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// database is the actual state of a replicated database. Its servers need no daemon: they keep accepting
// writes and replicating as last configured. Clients write to every server that accepts writes.
type database struct {
	w        *World
	units    []string  // the names of its service
	group    string    // that has the database in the configuration in force, or had it last
	servers  []*server // by the nodes' ids
	volatile bool      // a replica that restarts loses what it has received and not applied, as MariaDB does
	separate bool      // each server begins with a database of its own, as after the installation
	created  int       // how many databases have been made: each has its own identity
	writes   writeRules
	// anonymous means that the servers report no identity until Haven has had a primary.
	anonymous bool
	// toldClients has the acknowledged writes, if the world has an observer.
	toldClients history
}

// server is the server of a database on one node. Its data outlives a boot.
type server struct {
	db *database
	n  *node

	identity   string
	history    history
	applied    uint64  // of a replica: what it has applied of that
	incomplete bool    // it may have lost writes that it has acknowledged
	damaged    bool    // only a new copy helps
	wiped      bool    // its database is a new one
	backup     history // the last one that was made of it
	rolledBack bool    // it has less than its agent remembers
	unpromoted bool    // a start has begun, and has not made it writable
	// standalone means that it has taken writes before Haven, and has not replicated or been promoted since.
	standalone bool
	// committedAlone means that its files show that it has not waited for a replica when it was last a primary.
	committedAlone bool
	keptAside      int // how often it has set data aside

	running bool
	readyAt time.Duration // until then it is starting
	job     *job

	// As the primary.
	promotion  int  // zero: it takes no writes
	superseded bool // another node had a later grant and was promoted, before this promotion ended
	overtaken  bool // it has acknowledged a synchronous write that its successor lacks
	mode       config.Replication
	waitFor    []string
	confirmed  uint64 // up to here no commit waits any more
	streams    []*stream

	source *server // as a replica
	// formerSource is the node from which another manager has made it replicate.
	formerSource string

	serverFaults
	agent databaseAgent
}

// serverFaults last until `database NODE GROUP ok`. A hang also ends with the process.
type serverFaults struct {
	hung      bool
	cut       bool          // its replication alone
	lag       time.Duration // replication delay
	slowBoot  time.Duration // after a demotion it reports its position at once, but replicates only this much later
	slowApply bool          // it receives, and applies nothing until it is detached
}

// stream is a replication connection, as the primary sees it.
type stream struct {
	replica       *server
	startPosition uint64        // the primary's position when the replica connected
	sent          []sentWrites  // in flight
	received      uint64        // the position that the replica has acknowledged
	lastResponse  time.Duration // time of the replica's last response
}

type sentWrites struct {
	at       time.Duration
	position uint64
}

const (
	// replicationInterval is how often clients write to a database, and its servers talk to each other.
	replicationInterval = 100 * time.Millisecond
	// streamTimeout is when a primary drops an unresponsive replica.
	streamTimeout = time.Second
)

// configureDatabase is called when the operator's file gives a group a database. A new unit in place of the group's
// former one is another name of the same service, as mysql is of mariadb. Any other new unit gets a database with the
// properties of model.
func (w *World) configureDatabase(group string, primary config.Resource, model database) {
	db := w.database(primary)
	former, _ := w.file.Group(group)
	switch {
	case db != nil:
	case hasDatabase(&former):
		db = w.databaseIn(&former)
		db.units = append(db.units, primary.DatabaseUnit())
	default:
		db = &database{w: w, group: group, units: []string{primary.DatabaseUnit()}, volatile: model.volatile, separate: model.separate}
		w.databases = append(w.databases, db)
		w.after(replicationInterval, db.tick)
	}
}

// database returns the database whose primary role the resource is, or nil.
func (w *World) database(primary config.Resource) *database {
	i := slices.IndexFunc(w.databases, func(db *database) bool { return db.hasPrimary(primary) })
	if i < 0 {
		return nil
	}
	return w.databases[i]
}

// databaseIn returns the database in a definition of a group, or nil. The name of the group does not identify the
// database, because the cluster may have refused an edit that gave the name to another group.
func (w *World) databaseIn(def *config.Group) *database {
	for _, r := range def.Resources {
		if db := w.database(r); db != nil {
			return db
		}
	}
	return nil
}

// databaseNamed returns the database that a command means by the name of a group, or nil. A database that is no longer
// configured keeps the name of its last group.
func (w *World) databaseNamed(group string) *database {
	def, _ := w.groupNamed(group)
	if db := w.databaseIn(&def); db != nil {
		return db
	}
	for _, db := range slices.Backward(w.databases) {
		if db.group == group {
			return db
		}
	}
	return nil
}

func (db *database) hasPrimary(r config.Resource) bool {
	return r.Replication != "" && slices.Contains(db.units, r.DatabaseUnit())
}

func (db *database) serverOn(n *node) *server {
	for len(db.servers) <= n.id {
		s := &server{db: db, n: db.w.nodes[len(db.servers)], identity: "A"}
		if db.separate || db.writes.promotions > 0 && s.n.boots == 0 {
			s.identity = db.newIdentity()
		}
		db.servers = append(db.servers, s)
	}
	return db.servers[n.id]
}

func (db *database) newIdentity() string {
	db.created++
	return fmt.Sprintf("B%d", db.created)
}

func (db *database) tick() {
	db.w.after(replicationInterval, db.tick)
	db.serverOn(db.w.nodes[len(db.w.nodes)-1])
	for _, s := range db.servers {
		s.replicate()
	}
	for _, s := range db.servers {
		s.reconcile()
	}
}

func hasDatabase(def *config.Group) bool {
	_, ok := def.Database()
	return ok
}

// responsive reports whether the server runs and answers.
func (s *server) responsive() bool { return s.running && !s.hangs() && !s.n.suspended }

// isActivePrimary reports whether it is a primary that works.
func (s *server) isActivePrimary() bool { return s.promotion > 0 && s.responsive() }

// reaches reports whether two servers can connect. Replication traffic is never relayed.
func (s *server) reaches(o *server) bool {
	return !s.cut && !o.cut && s.db.w.net.directBothWays(s.n, o.n)
}

// canFollow reports whether the server's history is a prefix of the primary's.
func (s *server) canFollow(primary *server) bool {
	return s.identity == primary.identity && !s.damaged && primary.history.countMissing(s.history) == 0
}

// replicate lets a primary replicate, acknowledge what it may, and take the next write.
func (s *server) replicate() {
	if !s.isActivePrimary() {
		return
	}
	w := s.db.w
	s.streams = slices.DeleteFunc(s.streams, func(st *stream) bool { return w.now-st.lastResponse >= streamTimeout })
	for _, r := range s.db.servers {
		if s.canStreamTo(r) {
			s.send(r)
		}
	}
	// No application uses a new server before Haven has taken charge of it.
	isUnused := s.wiped && len(s.history) == 0 && s.agent.task.Duty == replication.Watch && s.agent.task.Primary.IsZero()
	if !isUnused && (!w.opts.Noise || w.agentRandom.IntN(4) > 0) {
		s.history.write(s.promotion)
	}
	s.acknowledge()
}

func (s *server) canStreamTo(r *server) bool {
	if r.source != s || s.db.w.now < r.readyAt {
		return false
	}
	return r.responsive() && r.reaches(s) && r.canFollow(s)
}

func (s *server) streamTo(r *server) *stream {
	if i := slices.IndexFunc(s.streams, func(st *stream) bool { return st.replica == r }); i >= 0 {
		return s.streams[i]
	}
	return nil
}

// send streams writes to a replica, and records its acknowledgement.
func (s *server) send(r *server) {
	w := s.db.w
	st := s.streamTo(r)
	if st == nil {
		st = &stream{replica: r, startPosition: s.history.position()}
		s.streams = append(s.streams, st)
	}
	st.sent = append(st.sent, sentWrites{w.now, s.history.position()})
	st.lastResponse = w.now
	if !r.slowApply {
		r.applied = r.history.position()
	}
	if w.opts.Noise && w.agentRandom.Float64() < 0.2+w.net.loss/2 {
		return
	}
	arrived := 0
	for arrived < len(st.sent) && w.now-st.sent[arrived].at >= r.lag+w.net.delay {
		arrived++
	}
	if arrived > 0 {
		r.history.setPrefix(s.history, max(st.sent[arrived-1].position, r.history.position()))
		st.sent = slices.Delete(st.sent, 0, arrived)
	}
	st.received = r.history.position()
	r.incomplete = r.incomplete && st.received < st.startPosition
	r.rolledBack = r.rolledBack && st.received < st.startPosition
}

func (s *server) waitsFor(st *stream) bool {
	return slices.ContainsFunc(s.waitFor, func(name string) bool { return s.db.w.byName[name] == st.replica.n })
}

// acknowledge completes the commits that have been replicated far enough.
func (s *server) acknowledge() {
	upto := s.history.position()
	s.committedAlone = s.mode == config.Asynchronous || len(s.waitFor) == 0
	if !s.committedAlone {
		upto = 0
		for _, st := range s.streams {
			if s.waitsFor(st) {
				upto = max(upto, st.received)
			}
		}
	}
	if upto > s.confirmed {
		s.confirmed = upto
		s.db.writes.recordConfirmed(s.promotion, upto)
		s.observeWrites()
		s.db.recordAcknowledged(s)
	}
}

// syncWithResource keeps the server in step with its resource, whose "running" means "is the primary".
func (s *server) syncWithResource(r *resource) {
	switch {
	case r.state == stateRunning && !s.running && !r.foreign:
		r.state = stateStopped // a start that could not be killed has found no server
	case r.state == stateRunning:
		s.promote(r)
	case s.promotion > 0:
		s.demote()
		s.readyAt = s.db.w.now + s.slowBoot
	}
}

func (s *server) promote(r *resource) {
	s.abortJob()
	s.commitPromotion()
	s.standalone = s.standalone && r.foreign
	s.running = true
	s.hung = false
	s.incomplete = false
	s.rolledBack = s.rolledBack && r.foreign
	s.source = nil
	s.mode = r.def.Replication
	s.waitFor = s.agent.start.waitFor
	s.confirmed = s.history.position()
	if r.foreign {
		s.waitFor = nil
	}
	s.db.recordPromotion(s, r.foreign)
	s.replicate()
}

// demote fails the commits that wait, gives the replicas a moment to receive the rest, and stops the server.
func (s *server) demote() {
	for _, st := range s.streams {
		if r := st.replica; s.responsive() && s.canStreamTo(r) && r.lag+s.db.w.net.delay < streamTimeout {
			r.history.setPrefix(s.history, s.history.position())
		}
	}
	s.terminate()
}

// terminate terminates the server's processes.
func (s *server) terminate() {
	if s.db.volatile && s.source != nil {
		s.history.setPrefix(s.history, min(s.applied, s.history.position()))
		s.incomplete = true
	}
	if s.source != nil {
		s.source.streams = slices.DeleteFunc(s.source.streams, func(st *stream) bool { return st.replica == s })
	}
	s.running = false
	s.hung = false
	s.promotion = 0
	s.source = nil
	s.streams = nil
}

// resource returns the primary role on the server's node, or nil if nothing has touched it in this boot.
func (s *server) resource() *resource {
	var found *resource
	for _, r := range s.n.resources {
		if s.db.hasPrimary(r.def) && (found == nil || !found.present() && found.op == nil && found.stuck == nil) {
			found = r
		}
	}
	return found
}

// server returns the server whose primary role the resource is, or nil.
func (r *resource) server() *server {
	if r.def.Replication == "" {
		return nil
	}
	return r.n.w.database(r.def).serverOn(r.n)
}

// endServers is called when the node loses its power.
func (n *node) endServers() {
	for _, db := range n.w.databases {
		db.serverOn(n).abortJob()
		db.serverOn(n).terminate()
	}
}

// kill ends the server's processes from outside.
func (s *server) kill() {
	s.abortJob()
	primary := s.promotion > 0
	s.terminate()
	r := s.resource()
	if r != nil && r.op != nil && r.op.outcome == api.Running {
		r.op.outcome = api.Failed
		r.op.effect = stateStopped
		r.op.reason = "the server has ended"
	}
	if primary {
		s.db.w.rules.onResourceDied(r)
		r.set(stateStopped)
		s.n.suspect(r)
	}
}

// restore replaces the server's data with its backup. If that is intended, the later writes are meant to be lost.
func (s *server) restore(intended bool) {
	s.kill()
	if intended {
		s.db.writes.recordRollback(s)
	}
	s.history = slices.Clone(s.backup)
	s.rolledBack = true
}

// database injects or repairs a fault of a node's database server.
func (c *command) database() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	db := c.w.databaseNamed(c.next())
	if db == nil {
		return fmt.Errorf("that group has no database")
	}
	s := db.serverOn(n)
	word, value, _ := strings.Cut(c.next(), "=")
	switch word {
	case "kill":
		s.kill()
	case "hang":
		s.hung = s.running
		if s.promotion > 0 {
			c.w.rules.onResourceDied(s.resource())
		}
	case "cut":
		s.cut = true
	case "lag":
		s.lag, err = time.ParseDuration(value)
	case "slow-boot":
		s.slowBoot, err = time.ParseDuration(value)
	case "slow-apply":
		s.slowApply = true
	case "replica-of":
		err = s.followForeign(c.w.byName[value])
	case "clone":
		err = s.writeAsClone(value)
	case "ok":
		s.serverFaults = serverFaults{}
	case "wipe":
		s.kill()
		s.identity = db.newIdentity()
		s.history = nil
		s.wiped = true
		s.incomplete = false
		s.damaged = false
	case "backup":
		s.backup = slices.Clone(s.history)
	case "restore", "roll-back":
		s.restore(word == "roll-back")
	case "copy":
		err = s.reinitialize()
	default:
		err = fmt.Errorf("unknown word %q", word)
	}
	return err
}

// writeAsClone gives the server writes of its own, as a machine has that was cloned from the same image as the others.
func (s *server) writeAsClone(writes string) error {
	count, err := strconv.Atoi(writes)
	for range count {
		s.history.write(-1 - s.n.id)
	}
	s.standalone = true
	s.db.writes.recordConfirmed(-1-s.n.id, s.history.position())
	return err
}

// followForeign makes the server a replica of a node's, as another manager would. Like MariaDB's, such servers have no
// identity that shows them to be copies of each other.
func (s *server) followForeign(source *node) error {
	if source == nil {
		return fmt.Errorf("replica-of needs a node")
	}
	s.db.anonymous = true
	s.running = true
	s.source = s.db.serverOn(source)
	s.formerSource = source.name
	return nil
}
