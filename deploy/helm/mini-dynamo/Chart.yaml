apiVersion: v2
name: mini-dynamo
description: A leaderless, replicated key-value store that speaks HTTP and the Redis protocol.
type: application
# The version of the chart. The release workflow packages it with the version of the tag instead.
version: 0.1.0
