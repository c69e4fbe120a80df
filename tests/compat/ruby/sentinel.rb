# sentinel.rb PASSWORD ADDRESS...: answers each line of standard input with a write and the port of the master.
require "redis"

password, *addresses = ARGV
sentinels = addresses.map { |a| { host: a.split(":")[0], port: a.split(":")[1].to_i, password: password } }
client = Redis.new(url: "redis://mymaster", sentinels: sentinels, role: :master, timeout: 1)
$stdout.sync = true
$stdin.each_line do
  client.incr("redis-rb")
  puts client.config(:get, "port")["port"]
rescue Redis::BaseError
  puts "error"
end
