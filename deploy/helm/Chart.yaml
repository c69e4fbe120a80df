apiVersion: v2
name: kvstore
description: A disk-backed, distributed key-value store that speaks the Redis protocol
version: 0.11.0
