/**
 * The Lua code that registers and calls the functions of a library.
 *
 * Like a script, each call starts with a fresh Lua state. Each call therefore first runs the library's code to register the functions, and
 * then runs the requested function. The library's top-level code sees only `redis.register_function` and a few constants. The library's
 * functions see the same globals as scripts, except `KEYS` and `ARGV`, which are passed as arguments.
 */

/**
 * Part of the Lua prelude, the setup code that runs before any script. This part uses the prelude's local variables, so it must come after
 * their definitions.
 */
export const functionsPrelude = `
local flagNames = {}
for name in ('no-writes allow-oom allow-stale no-cluster allow-cross-slot-keys'):gmatch('%S+') do flagNames[name] = true end
local function fail(text) error({ err = 'ERR ' .. text }) end
local function check(isSound, text) if not isSound then fail(text) end end
local function isText(value) return type(value) == 'string' or type(value) == 'number' end

local function named(given)
  check(type(given) == 'table', 'calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).')
  local made = { flags = {} }
  for key, value in list(given) do
    check(isText(key), 'named argument key given to redis.register_function is not a string')
    key = tostring(key):lower()
    if key == 'function_name' or key == 'description' then
      check(isText(value), key .. ' argument given to redis.register_function must be a string')
      made[key] = tostring(value)
    elseif key == 'callback' then
      check(type(value) == 'function', 'callback argument given to redis.register_function must be a function')
      made.callback = value
    elseif key == 'flags' then
      check(type(value) == 'table', 'flags argument to redis.register_function must be a table representing function flags')
      for _, flag in ipairs(value) do
        check(isText(flag) and flagNames[tostring(flag):lower()], 'unknown flag given')
        made.flags[#made.flags + 1] = flag:lower()
      end
    else
      fail('unknown argument given to redis.register_function')
    end
  end
  check(made.function_name, 'redis.register_function must get a function name argument')
  check(made.callback, 'redis.register_function must get a callback argument')
  return made
end

local function functionsOf(library)
  local all, seen, isLoaded = {}, {}
  function seen.register_function(...)
    check(not isLoaded, 'redis.register_function can only be called on FUNCTION LOAD command')
    check(count('#', ...) == 1 or count('#', ...) == 2, 'wrong number of arguments to redis.register_function')
    local name, callback = ...
    if count('#', ...) == 2 then
      check(isText(name), 'first argument to redis.register_function must be a string')
      check(type(callback) == 'function', 'second argument to redis.register_function must be a function')
    end
    local made = count('#', ...) == 1 and named(name) or { function_name = tostring(name), callback = callback, flags = {} }
    name = made.function_name
    check(name:find('^[%w_]+$'), 'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long')
    check(not all[name], 'Function already exists in the library')
    all[name] = made
    all[#all + 1] = made
  end
  for _, name in ipairs({ 'log', 'LOG_DEBUG', 'LOG_VERBOSE', 'LOG_NOTICE', 'LOG_WARNING', 'REDIS_VERSION', 'REDIS_VERSION_NUM' }) do
    seen[name] = contents[globals.redis][name]
  end
  local visible
  local function looking(content)
    return setmetatable({}, {
      __index = function(_, name)
        local value = rawget(content or visible, name)
        if value == nil then error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2) end
        return value
      end,
      __newindex = function() error(readonly, 2) end,
      __metatable = false,
    })
  end
  visible = { redis = looking(seen) }
  setglobals(library, looking())
  library()
  visible, isLoaded = globals, true
  return all
end

-- Lists the functions of a library, or calls one.
function globals._LIBRARY(library, wanted)
  local keys, words = globals.KEYS, globals.ARGV
  globals.KEYS, globals.ARGV, globals._LIBRARY = nil
  if wanted then return functionsOf(library)[wanted].callback(keys, words) end
  local ok, all = call(functionsOf, library)
  if not ok then return { err = 'ERR Error registering functions: ' .. (type(all) == 'table' and all.err or 'ERR ' .. tostring(all)) } end
  local listed = {}
  for index, made in ipairs(all) do listed[index] = { made.function_name, made.description or false, made.flags } end
  return listed
end
`;
