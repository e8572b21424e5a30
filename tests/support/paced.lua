-- Makes each connection of wrk pause between requests. At full speed, a load takes both cores from the other tests.
function delay()
   return math.random(10, 50) -- milliseconds
end
