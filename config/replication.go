package config

// Replication says how a database's writes reach its replicas.
type Replication string

const (
	// Synchronous commits wait for a replica. When the last one is lost they continue, but only
	// after the cluster's log has recorded that the primary is alone.
	Synchronous Replication = "synchronous"
	// Strict commits wait for a replica, even while there is none.
	Strict Replication = "strict"
	// Asynchronous commits wait for nobody, so a failover can lose the newest ones.
	Asynchronous Replication = "asynchronous"
)

// Database returns the resource that is the primary role of a replicated database. A group has at most one.
func (g *Group) Database() (Resource, bool) {
	for i := range g.Resources {
		if g.Resources[i].Replication != "" {
			return g.Resources[i], true
		}
	}
	return Resource{}, false
}
