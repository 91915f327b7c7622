apiVersion: v2
name: mini-dynamo
description: A leaderless, replicated key-value store that speaks HTTP and the Redis protocol.
type: application
# The version of the chart. A release packages it with the version in package.json instead (scripts/build/pack-helm-chart.mjs).
version: 0.13.0
