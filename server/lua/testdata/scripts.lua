-- Each line is a script whose reply must be that of redis-server. "= a, b" shows the values a and b.
-- A tilde between spaces stands for a line break.

-- Statements and scopes
local a, b = 1, 2 a, b = b, a return {a, b}
local t, i = {}, 1 i, t[i] = i + 1, 20 return {i, t[1]}
local a, b, c = (function() return 1, 2 end)() return {a, b, tostring(c)}
local n = 0 local function f() n = n + 1 end pcall(error) f() return n
local f pcall(function() local x = 5 f = function() return x end error() end) local a, b, c = 1, 2, 3 return f()
local t = {} for i = 1, 3 do t[i] = function() i = i + 1 return i end end return {t[1](), t[1](), t[3]()}
local t = {} for _, v in ipairs{7, 8} do t[#t + 1] = function() return v end end return {t[1](), t[2]()}
local t = {} while true do local x = #t t[x + 1] = function() return x end if x == 2 then break end end local y = 9 return {t[1](), t[3]()}
local n = 0 repeat local done = n > 2 n = n + 1 until done return n
local t = {} for i = "3", ARGV[2], -0.5 do t[#t + 1] = i .. "" end return t
local t = {} for i = 1, 2 do local x t[i] = tostring(x) x = 1 end return t
local x = 1 do local x = x + 1 end local function f() return function() x = x + 1 end end f()() return x
local f = 1 local f = function() return f end return f()
local function f(n) if n == 0 then return "end" end return f(n - 1) end return f(100000)
local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end return f(10000)
local function f() return 1 + f() end return {pcall(f)}
local function f(a, ...) return {a, select("#", ...), (...), ...} end return {f(), f(1), f(1, 2, 3)}
local function f(a, ...) return {arg.n, arg[2]} end return f(1, 2, 3)
local function f(a) local b return tostring(b) end return f(1, 2, 3)
local t = {a = {}} function t.a:m(x) return self == t.a and x end return {t.a:m "s", t.a:m {1}}
local goto = 1; if goto == 2 then return 2 elseif goto == 1 then return 1; else return 3 end
= "\65\066\n\q\\", 'a\ ~ b', [==[ ~ a]]b]==], 0x1F, 1e2, .5, 3., 1E-2 --[[ a ~ comment ]], 1 --[= no
= 2^3^2, -2^2, 2^-1, not 1 == 2, 1 .. 2 + 3, 7 % -3, -7 % 3, 5.5 % 2, "10" + "0x10", "010" + 0, 1 / 0, -1 / 0
= 0.1 + 0.2, 1e14, 1e15, 2^53, 1e100, 123456789012345678, 1 / 3, 1e-5, 1700000000123 .. "", 100000000000000 - 1
= #{1, 2, nil, 4}, #{1, nil, 3, nil}, #{nil, nil, 3}, #{n = 1}, #{[1] = 1, [2] = 2}, {[1] = "a", "b"}, {unpack{1, 2}, unpack{3, 4}}

-- Metatables and loading
local t = setmetatable({}, {__index = function(_, k) return k .. "!" end, __newindex = function(t, k, v) rawset(t, k, v * 2) end}) t.a = 1 t.a = t.a + 1 return {t.a, t.b}
local p = {} local t = setmetatable({}, {__index = p, __newindex = p}) t.x = 1 return {p.x, t.x, rawget(t, "x")}
local m = {} for _, e in ipairs{"add", "sub", "mul", "div", "mod", "pow", "unm", "concat", "call", "tostring"} do m["__" .. e] = function() return e end end local t = setmetatable({}, m) return {t + 1, 1 - t, t * t, t / 1, t % 1, t ^ 1, -t, "a" .. "b" .. t .. "c" .. 1, t(), tostring(t)}
local m = {__eq = function() return 1 end, __lt = function(a, b) return a[1] < b[1] end} local a, b = setmetatable({1}, m), setmetatable({2}, m) return {a == b, a < b, a >= b, a <= b, a == {}, rawequal(a, b)}
local t = {} setmetatable(t, {__index = t}) return t.x
local t = setmetatable({}, {__index = function(t, k) return t[k] end}) return {pcall(function() return t.x end)}
local t = setmetatable({}, {__metatable = "no"}) return {getmetatable(t), pcall(setmetatable, t, {})}
= loadstring("return ...")(4), loadstring("return +")
local parts = {"1", "return "} return load(function() return table.remove(parts) end)()

-- Read-only globals
x = 1
return x
return io
return dofile
function f() end
redis.call = nil
rawset(_G, "x", 1)
setmetatable(_G, nil)
getmetatable(_G).__index = nil
table.insert(string, 1)
KEYS[5] = 1 table.remove(ARGV, 1) return {KEYS, ARGV}

-- Errors
local t = {} ~ return t.a.b
local t return (function() t.x = 1 end)()
local t = {} t:m()
return redis.nothing()
local s = "a" return s + 1
return ARGV[9] .. "x"
return 1 < "2"
return {} < {}
return #5
local t = {} t[nil] = 1
return {[0 / 0] = 1}
for i = 1, "x" do end
for k in 5 do end
error("plain")
error("bare", 0)
error({err = "MINE text"})
error()
local function f() error("up", 2) end ~ f()
assert(false)
assert(nil, "why")
= xpcall(function() error("x") end, function(e) return e .. "!" end)
= xpcall(function() return 1, 2 end, error)
= pcall(error, {err = "text"})
= ("x"):rep()
= next({}, 1)
= unpack({}, 1, 10000)
= select(-1, 1, 2), select(0)

-- Syntax
return +
if true then ~ return 1
return "abc
return 'a ~ b'
return [[abc
return 1x
return "\300"
return 1 return 2
x
x.y() = 1
(x) = 1
break
local 1
for i do end
local function f(1) end
local function f() return ... end
return {1, 2
type ~ (1)
a:b
;
return 1 != 2

-- Coroutines
local co = coroutine.create(function(a) local b = coroutine.yield(a + 1) return b * 2, 1 end) return {{coroutine.resume(co, 1)}, coroutine.status(co), {coroutine.resume(co, 5)}, coroutine.status(co), {coroutine.resume(co)}}
local t = {} for v in coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i) end end) do t[v] = v end return t
local f = coroutine.wrap(function() local n = 1 coroutine.yield(function() n = n + 1 end) coroutine.yield(n) end) f()() return {pcall(f)}
coroutine.wrap(function() error("inside") end)()
= coroutine.wrap(function() return pcall(coroutine.yield) end)()
= coroutine.running(), coroutine.wrap(function() return coroutine.resume(coroutine.running()) end)()

-- Libraries
= tonumber("1e3"), tonumber(" 12 "), tonumber("1_0"), tonumber(""), tonumber("0x"), tonumber("ff", 16), tonumber("z", 36), tonumber("8", 8), tonumber(false), tonumber("inf")
= string.format("%5d|%-5d|%05d|%+d|%x|%#X|%o|%c|%i|%%|%.3d", 1, 2, 3, "4", 255, 255, 8, 65, 3.9, 5)
= string.format("%f|%.0f|%8.2f|%e|%g|%g|%.17g|%G|%5f", 1.5, 2.5, math.pi, 12345.678, 1e20, 100000, 0.1, 1e-10, 1 / 0)
= string.format("%s|%5s|%-5s|%.2s|%q", 1, "é", "b", "xyz", 'a"\n\0\r')
= string.format("%y", 1)
= string.format("%d")
= string.format("%100d", 1)
= ("f(a(b)c)d"):match("%b()"), ("THE (quick) fox"):gsub("%f[%a]%a+", string.lower), ("abab"):find("(ab)%1")
= ("a=1, b=2"):gsub("(%w+)=(%w+)", "%2=%1%%"), ("abc"):gsub("", "-"), ("$a $b"):gsub("%$(%w)", {a = 1})
local t = {} for k, at in ("a,b,,c"):gmatch("([^,]*)()") do t[#t + 1] = k .. at end return t
= (("x"):rep(200) .. "a.b"):find("a.b", 1, true)
= table.concat({1, "b", 2.5}, ", "), table.maxn{[7] = 1}, table.getn{1}, table.foreach({a = 1}, type), table.foreachi({5}, math.max)
= table.concat{{}}
local t = {} for i = 1, 50 do t[i] = i end table.sort(t, function(a, b) return a % 5 < b % 5 end) return t
table.sort({1, 2, 3, 4, 5}, function() return true end)
math.randomseed(42) return {math.random(100), math.random(5, 9), tostring(math.random())}
= math.floor(math.log10(1000)), math.floor(math.log10(1e15)), math.sqrt(2), math.exp(1), math.deg(1), math.ldexp(1, 4), math.frexp(8), math.modf(-1.5)
local t = {} for i, x in ipairs{8^(1/3), 27^(1/3), 1000^(1/3), math.pow(125, 1/3), 1.1^10, 1.05^-30, 10^308, 10^-5, 0.999^5000, (-1.5)^2001, (-2)^-1073, 2^0.5, 2^1023.5, 7^1e300, 0.5^1e308, (-1)^1e308, 0^0, 0^-1, 5e-324^0.25, (1 + 2^-52)^(2^60)} do t[i] = ("%.17g"):format(x) end return t
local t = {} for i = 1, 40 do t[i] = ("%.17g %.17g"):format(math.exp(i - 20), math.log(i / 4)) end return {t, tostring(math.exp(710)), tostring(math.exp(-1 / 0)), tostring(math.log(0))}
local wrong = {} for i = -300, 300 do if math.log10(tonumber("1e" .. i)) ~= i then wrong[#wrong + 1] = i end end return wrong
= cjson.encode{id = 1, name = "a/b\1\127é", tags = {}, opts = {delay = 0.5, attempts = 3}, none = cjson.null, list = {1, nil, 3}}
= cjson.decode('{"a": [1, -2.5e1, true, null], "b": "\\u00e9\\ud83d\\ude00\\n", "c": {}}')
= cjson.encode{[100] = 1}
= cjson.encode(1 / 0)
= cjson.encode{[true] = 1}
local t = {} t[1] = t return cjson.encode(t)
= cjson.decode(("["):rep(2000))
local j = cjson.new() return {j.encode_number_precision(3), j.encode(math.pi), j.encode_invalid_numbers("null"), j.encode(1 / 0), {j.encode_sparse_array(true)}, j.encode{[100] = 1}}
= cmsgpack.pack(0, 127, 128, 256, 65536, 2^32, -1, -32, -33, -128, -129, -32769, -2^31 - 1, 0.5, 0.1, 1 / 0, ("x"):rep(32), ("y"):rep(256))
local t = cmsgpack.unpack("\149\1\192\3\192\5") return {#t, t[5]}
local a = {y = 5} a.x = {x = a} return cmsgpack.pack(a)
= {cmsgpack.unpack_one("\1\2\3", 1)}, cmsgpack.unpack_limit("\1\2\3", 5)
= cmsgpack.unpack("\221\255\255\255\255")
= cmsgpack.unpack("\193")
= struct.pack(">I2<i3bxdfsc2!4Bi", 1, -2, 3, 0.1, 0.5, "ab", "xyz", 1, 2), struct.size("!bdh")
= struct.unpack(">hBc0sf", "\255\254\2abcd\0\63\0\0\0")
= struct.unpack("i", "a")
= struct.pack("i")

-- The table redis, and replies
return {1, 2.9, -2.9, "a", true, false, {ok = "fine"}, {err = "BAD x"}, {{}}, type, 1e30, nil, 5}
return {{double = 1.5}, {big_number = "12"}, {map = {a = 1, b = 2}}, {set = {a = 1}}, {verbatim_string = {format = "txt", string = "v"}}}
return {{ok = "a\r\nb"}, {err = "E a\nb"}}
return {redis.status_reply("a"), redis.error_reply("a"), redis.error_reply("-A b"), redis.error_reply(""), redis.status_reply(1)}
= redis.sha1hex(""), redis.sha1hex(12), redis.replicate_commands(), redis.REPL_ALL, redis.LOG_WARNING, _VERSION
redis.sha1hex()
redis.call()
redis.call("get", {})
= redis.pcall("get", nil)
redis.setresp(4)
redis.setresp(3) return {true, false}
redis.set_repl(9)
redis.log(1)
redis.log(9, "x")
#!lua flags=no-writes,allow-oom ~ error("second line")
#!lua
#!python ~ return 1
#!lua what ~ return 1
#!lua flags=what ~ return 1
