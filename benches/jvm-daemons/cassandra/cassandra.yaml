# daemons.sh appends the addresses.
cluster_name: bench
num_tokens: 16
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
endpoint_snitch: SimpleSnitch
authenticator: PasswordAuthenticator
authorizer: CassandraAuthorizer
network_authorizer: CassandraNetworkAuthorizer
commitlog_sync: periodic
commitlog_sync_period: 10000ms
